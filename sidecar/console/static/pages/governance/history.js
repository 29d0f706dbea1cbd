// Draws the history, the difference between two epochs, and signed bytes.

import { go, link } from "../../lib/address.js";
import { controls } from "../../lib/controls.js";
import { h } from "../../lib/dom.js";
import { badge, facts, icon, mark, part, table, time } from "../../lib/parts.js";
import { fromBase64, toText } from "../../verify/bytes.js";
import { box, code, div, failure, markOf, p, quote, row, scopeText, signedBy, soft, to } from "./boxes.js";
import { warning, word } from "./boxes.js";

export const PAGE_SIZE = 10;
const DELAY_SHOWN_MS = 2000; // an object that is signed and published by one command has no second time

function describe({ sha256: signed, body: { seq, version, halt_id, scope, clears, compaction, requested_by } }) {
  if (version) return ["key", to({ signed }, `Trust document ${version}`)];
  const changes = seq > 1 && to({ from: seq - 1, to: seq }, "changes");
  if (!halt_id) return ["epoch", to({ epoch: seq }, `Epoch ${seq}`), changes];
  if (compaction) return ["yes", to({ signed }, "Compaction of ended halts"), `says it is ${requested_by}`];
  const text = clears ? `Clear of ${clears.slice(0, 8)}` : `Halt ${halt_id.slice(0, 8)} of ${scopeText(scope)}`;
  return [clears ? "yes" : "halted", to({ signed }, text), `says it is ${requested_by}`];
}

const line = (at, symbol, title, reason, ...notes) => h("li", null, icon(symbol), div(h("b", null, title), " ",
  quote(reason), h("p", { class: "under small" }, time(at), notes.map((note) => note && soft(note)))));

export function historyBox({ epochs, orders, documents }, log, query, problem, words) {
  const records = new Map(log.records.map((one) => [one.sha256, one]));
  const lines = [...epochs, ...orders, ...documents].filter((one) => one.by !== "failed").map((one) => {
    const [[symbol, title, note], record] = [describe(one), records.get(one.sha256)];
    records.delete(one.sha256);
    const word = words[one.sha256];
    const isObserved = one.body.enforcement === "observe" || word?.endsWith("observed");
    // Key holders may sign a draft long after its date, so an object counts from its record. A halt has no draft.
    const drafted = one.body.action !== "halt" && one.body.issued_at;
    const at = (drafted && record?.at_ms) || one.body.issued_at;
    const name = one.body.version ? `Trust document ${one.body.version} ` : !one.body.halt_id && `Epoch ${one.body.seq} `;
    const permits = controls().permits.filter(({ text }) => name && text.startsWith(name));
    return [at, symbol, [title, isObserved && [" ", badge("observed", "observe mode")]], one.body.reason,
      drafted && (record ? at - drafted >= DELAY_SHOWN_MS && ["drafted ", time(drafted)] : "time of its draft"),
      ...permits.map(({ text }) => text.slice(name.length, -1)), note, signedBy(one), markOf(one), word, record && `reported as log record ${record.index}`];
  });
  for (const { kind, number, at_ms, text, reason } of records.values()) {
    const isUnread = kind === "epoch" && !problem && number < epochs.at(-1)?.body.seq;
    if (!isUnread) lines.push([at_ms, "reported", text, reason, "only in the governance log", mark("reported")]);
  }
  const end = query.page * PAGE_SIZE;
  const turn = (step, text) => to({ ...query, page: query.page + step }, text);
  const broken = epochs.find((one) => one.by === "failed") ?? (problem?.status === 502 && { why: problem.message });
  return part("History",
    h("span", { class: "line" }, query.page > 1 && turn(-1, "Newer"), lines[end] && turn(1, "Older")),
    broken ? failure("An epoch", broken) : problem && warning(problem.message),
    log.problems.map((one) => (one.failed ? failure("The governance log", one) : warning(one.why))),
    h("ol", { class: "story" },
      lines.sort((a, b) => b[0] - a[0]).slice(end - PAGE_SIZE, end).map((one) => line(...one))));
}

export function differenceBox(query, { message, summary, sections }) {
  const field = (name) => h("label", null, `${name} epoch `,
    h("input", { type: "number", name, value: query[name], min: 1, required: true }));
  const onsubmit = (event) => {
    event.preventDefault();
    go(link("governance", { ...query, ...Object.fromEntries(new FormData(event.target)) }));
  };
  const value = (sign, text) => text && div(soft(sign), code(text));
  return part(`From epoch ${query.from} to ${query.to}`, mark("reported"), message ? warning(message) : p(summary),
    sections?.map(({ title, changes }) => [h("h3", null, title), table(title, ["What", "Change", "Effect"],
      changes.map((one) => row([soft(`${one.part}: `), one.where],
        [soft(one.what), value("− ", one.before), value("+ ", one.after)], word(one.effect))))]),
    h("form", { class: "line", onsubmit }, field("from"), field("to"), h("button", null, "Compare")));
}

export const signedBox = (one) => box("Signed bytes", one, (body) => [
  facts(["SHA-256", code(one.sha256)], one.by === "verified" &&
    ["check", signedBy(one) ?? "a verified object names this digest"]),
  [JSON.stringify(body, null, 2), one.bytes && toText(fromBase64(one.bytes))]
    .map((text, index) => text && [h("h3", null, index ? "As stored" : "Content"), h("pre", { class: "raw" }, text)]),
]);
