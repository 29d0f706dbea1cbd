// What weakens a control. The frame shows it on each page, and headlines must not contradict it.

import { link } from "./address.js";
import { subscribe } from "./api.js";
import { h } from "./dom.js";
import { plural } from "./format.js";
import { icon } from "./parts.js";

const SHOWN = 5; // lines that are never folded
const listeners = new Set();
let newest = { enforcement: "unknown", default: "unknown", services: {}, weaker: [], permits: [], doubts: [] };

subscribe("controls", (value) => {
  newest = value;
  for (const listener of listeners) listener();
});

export const controls = () => newest;
export const isObserved = (word) => word.endsWith("observed");

/** Returns "enforced", "observed", "partly observed" or "unknown", for a service or for all. */
export const enforcement = (service) =>
  (!service ? newest.enforcement : Object.hasOwn(newest.services, service) ? newest.services[service] : newest.default);

export function onControls(listener, signal) {
  listeners.add(listener);
  signal?.addEventListener("abort", () => listeners.delete(listener));
}

/** The end of a headline. */
export const observedText = (word) => isObserved(word)
  && h("span", { class: "soon" }, word === "observed" ? " The policy is only observed." : " Some sidecars only observe the policy.");

const line = (symbol, { text, compare }) => h("p", null, icon(symbol),
  h("span", null, text, " ", compare && h("a", { href: link("governance", { from: compare[0], to: compare[1] }) }, "Compare")));

/** The banner above the page. */
export function weakerLines() {
  const drawn = newest.weaker.map((one) => line("weaker", one));
  return drawn[0] && h("div", { "data-is": "weaker" }, drawn.slice(0, SHOWN),
    drawn[SHOWN] && h("details", null, h("summary", null, `${drawn.length - SHOWN} more`), drawn.slice(SHOWN)));
}

/** One line below the title of a page, which opens to all that the console cannot tell. */
export const doubtsLine = () => newest.doubts[0] && h("details", { id: "doubts" },
  h("summary", null, `${plural(newest.doubts.length, "question")} about controls that the console cannot answer`),
  newest.doubts.map((one) => line("unchecked", one)));
