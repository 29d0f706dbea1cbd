// What a page shows is in its address, so that links can be shared and the back button works.

import { queryText } from "./api.js";

/** Returns the query of the current address as an object. */
export const params = () => Object.fromEntries(new URLSearchParams(location.search));

/** Returns the address of a page, for `href`. Build all links with it. */
export const link = (page, query = {}) => `${page}${queryText(query)}`;

/** Shows another address without loading the document again. */
export function go(address, { replace = false } = {}) {
  replace ||= new URL(address, location).href === location.href; // or going back would seem to do nothing
  history[replace ? "replaceState" : "pushState"](null, "", address);
  dispatchEvent(new PopStateEvent("popstate"));
}
