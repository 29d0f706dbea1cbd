// The components that several pages use. This file needs no server, so the offline viewer has it too.

import { h, render } from "./dom.js";
import { clockTime } from "./format.js";
import { ICONS } from "./icons.js";

const MARKS = {
  verified: "verified here",
  reported: "reported by this server",
  unchecked: "not checked",
  failed: "does not verify",
};

export const icon = (name, className = "icon") =>
  h("svg", { class: className, viewBox: "0 0 16 16", "aria-hidden": "true" },
    h("path", { "fill-rule": "evenodd", d: Object.hasOwn(ICONS, name) ? ICONS[name] : ICONS.unchecked }));

/** The state of a gate, such as "running" or "halted". */
export const badge = (state, text = state) => h("span", { class: "badge", "data-is": state }, icon(state), text);

/** Says where a statement comes from: "verified", "reported", "unchecked" or "failed". */
export const mark = (by, why) => h("span", { class: "mark", "data-by": by, title: why }, icon(by), MARKS[by]);

/** The name of a page, its main sentence, and the facts below it. */
export const head = (title, verdict, ...under) =>
  h("div", { class: "head" }, h("h1", null, title), h("p", { class: "verdict" }, verdict),
    h("p", { class: "under" }, under.filter(Boolean).map((fact) => h("span", null, fact))));

/** A box with a heading; `aside` is usually a mark. */
export const part = (title, aside, ...content) =>
  h("section", { class: "part" }, h("header", null, h("h2", null, title), aside), content);

/** A list of [name, value]; rows that are null or false are left out. */
export const facts = (...rows) =>
  h("dl", { class: "facts" }, rows.filter(Boolean).map(([name, value]) => [h("dt", null, name), h("dd", null, value)]));

/** A message in large letters; `kind` is "closed" or "stale". */
export const notice = (kind, title, ...content) =>
  h("section", { class: "notice", "data-is": kind }, h("strong", null, title), content);

/** A page that is empty, is loading or has failed. */
export const blank = (title, ...content) => h("section", { class: "blank" }, h("p", { class: "verdict" }, title), content);

/** A table that scrolls inside its box. `rows` are elements. */
export const table = (label, headings, rows) =>
  h("div", { class: "scroll", tabindex: 0, role: "group", "aria-label": label },
    h("table", null, h("thead", null, h("tr", null, headings.map((text) => h("th", { scope: "col" }, text)))),
      h("tbody", null, rows)));

async function copy(button, text) {
  try {
    await navigator.clipboard.writeText(text);
    button.dataset.copied = "";
    setTimeout(() => delete button.dataset.copied, 1500);
  } catch {
    prompt("The browser does not let this page copy text. Copy it from here:", text);
  }
}

/** Shows the start of a digest or ID, and copies all of it. */
export const hash = (full, length = 16) =>
  h("button", { class: "hash", type: "button", title: `Copy ${full}`, onclick: (e) => copy(e.currentTarget, full) },
    String(full).slice(0, length));

/** Pass the text of others through `shellWord` first. */
export const command = (text) =>
  h("div", { class: "command" }, h("code", null, text),
    h("button", { type: "button", onclick: (e) => copy(e.currentTarget, e.currentTarget.previousSibling.textContent) }, "Copy"));

let showsUtc = false;

function timeText(ms) {
  const [local, utc] = [clockTime(ms, false), clockTime(ms, true)];
  if (showsUtc || local === utc) return [utc, " ", h("small", null, "UTC")];
  return [local, " ", h("small", null, `(${utc.slice(-8, -3)} UTC)`)];
}

/** A time in the visitor's zone, with UTC beside it. */
export function time(ms) {
  const exact = new Date(ms).toJSON();
  return h("time", { datetime: exact, title: exact, "data-ms": ms }, timeText(ms));
}

export function showUtc(isOn) {
  showsUtc = isOn;
  for (const element of document.querySelectorAll("time[data-ms]")) render(element, timeText(+element.dataset.ms));
}
