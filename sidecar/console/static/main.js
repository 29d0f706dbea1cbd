// The frame around the pages: navigation, the state of the fleet, and the notice of lost sources.
//
// A page is the module pages/NAME/page.js. It exports `mount(root, signal)`, which may return a
// function. That function is called when the query of the address changes, and when the sources are
// lost or return. `signal` is aborted when the visitor leaves the page.

import { go } from "./lib/address.js";
import { isStale, silenceMs, sources, subscribe } from "./lib/api.js";
import { controls, enforcement, isObserved, onControls, weakerLines } from "./lib/controls.js";
import { h, render } from "./lib/dom.js";
import { count, duration, plural } from "./lib/format.js";
import { badge, blank, command, notice, showUtc, time } from "./lib/parts.js";

const TITLES = {
  governance: "Governance",
  health: "Health",
  lineage: "Lineage",
  proof: "Proof",
  demo: "Demo",
};
const LIVE_PAGES = ["governance", "health"]; // the others show nothing that the peers say now
const LATE_MS = 2000;
const ANNOUNCEMENT_PERIOD_MS = 5000;

const byId = (id) => document.getElementById(id);
const pageName = (url) => url.pathname.split("/").pop() || "health";
const isWrittenByServer = byId("page").dataset.page === "report";
let current = {};
let summary = null;
let wasStale = false;
let announced = { text: null, at: -Infinity };

async function showPage() {
  const name = pageName(location);
  if (name === current.name) return current.update?.();
  for (const a of document.querySelectorAll(".top nav a")) a.ariaCurrent = pageName(a) === name ? "page" : null;
  if (isWrittenByServer) return;
  current.leaving?.abort();
  const page = (current = { name, leaving: new AbortController() });
  const root = h("div", { id: "page", class: "page", "data-page": name });
  byId("page").replaceWith(root);
  document.title = `${TITLES[name]} - Epochgate`;
  showState();
  const module = await import(`./pages/${name}/page.js`).catch(() => null);
  if (page !== current) return;
  if (module) page.update = module.mount(root, page.leaving.signal);
  else render(root, blank("This page could not be loaded.", h("p", null, "Reload it when the console's server runs again.")));
}

function fleetState() {
  if (!summary || silenceMs() === null || isStale()) return ["starting", "not known"];
  if (summary.halts) return ["halted", plural(summary.halts, "halt")];
  if (summary.closed) return ["contained", `${count(summary.closed)} closed`];
  if (!summary.total) return ["starting", "no instances"];
  if (summary.serving < summary.total) return ["starting", `${count(summary.serving)} of ${count(summary.total)} serve`];
  return [enforcement() === "enforced" && !controls().weaker[0] ? "running" : "unchecked", "all serve"];
}

function showState() {
  const [silence, stale, [state, text]] = [silenceMs(), isStale(), fleetState()];
  render(byId("fleet"), badge(state, text));
  render(byId("heard"), silence !== null && `updated ${silence < 1e3 ? "just now" : `${duration(silence)} ago`}`);
  byId("heard").toggleAttribute("data-late", silence >= LATE_MS);
  const greys = stale && LIVE_PAGES.includes(current.name);
  byId("page").toggleAttribute("data-stale", greys);
  byId("lost").hidden = !greys;
  render(byId("lost"), greys && lostNotice(silence));
  if (stale !== wasStale) current.update?.();
  wasStale = stale;
  if (summary) announce(stale ? "The console has lost its sources." : `Fleet: ${text}.`, !["running", "unchecked"].includes(state));
}

function showControls() {
  byId("controls").hidden = byId("weaker").hidden = !controls().weaker[0];
  render(byId("controls"), weakerLines());
  render(byId("weaker"), isObserved(enforcement()) ? badge("observed", "observe mode") : badge("weaker", "weakened"));
  showState();
}

function lostNotice(silence) {
  const { heard_ms: heardMs, ttl_ms: ttlMs } = sources();
  return notice("stale", `This page lost its sources ${duration(silence)} ago.`,
    h("p", null, "A quorum of peers last answered at ", time(heardMs), `. A lease lasts at most ${duration(ttlMs)}, so the page does not know whether any gate is open now. Ask the fleet directly:`),
    command("epochgate status --fleet"));
}

// Screen readers get each change once, and are not interrupted more often than the period permits.
function announce(text, isUrgent) {
  announced.text ??= text;
  if (text === announced.text || performance.now() - announced.at < ANNOUNCEMENT_PERIOD_MS) return;
  announced = { text, at: performance.now() };
  render(byId("alert"), isUrgent && text);
  render(byId("status"), !isUrgent && text);
}

function followLink(event) {
  const href = event.target.closest("a:not([download])")?.getAttribute("href") ?? "";
  const name = href.split("?")[0];
  const wantsTab = event.button || event.ctrlKey || event.metaKey || event.shiftKey || event.altKey;
  if (event.defaultPrevented || wantsTab || isWrittenByServer || !Object.hasOwn(TITLES, name)) return;
  event.preventDefault();
  const isOtherPage = name !== current.name;
  go(href);
  if (isOtherPage) {
    byId("main").focus();
    scrollTo(0, 0);
  }
}

/** Applies a stored choice of the visitor, and returns a function that changes it. */
function preference(name, apply) {
  const attempt = (action) => {
    try { return action(); } catch { return null; } // the browser may refuse to store anything
  };
  apply(attempt(() => localStorage.getItem(name)));
  return (value) => {
    apply(value);
    attempt(() => localStorage.setItem(name, value));
  };
}

const setZone = preference("zone", (zone) => {
  byId("zone").ariaPressed = zone === "utc";
  showUtc(zone === "utc");
});
const setTheme = preference("theme", (theme) => theme && (document.documentElement.dataset.theme = theme));
byId("zone").onclick = () => setZone(byId("zone").ariaPressed === "true" ? "local" : "utc");
byId("theme").onclick = () => {
  const system = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
  setTheme((document.documentElement.dataset.theme ?? system) === "dark" ? "light" : "dark");
};

addEventListener("popstate", showPage);
document.addEventListener("click", followLink);
subscribe("sources", ({ domain }) => {
  render(byId("domain"), domain);
  showState();
});
subscribe("summary", (value) => {
  summary = value;
  showState();
});
onControls(showControls);
setInterval(showState, 250);
showPage();
