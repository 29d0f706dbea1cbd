// The data and the layout of the health page.

import { params } from "../../lib/address.js";
import { getJson, isStale, serverNow, sources, subscribe } from "../../lib/api.js";
import { doubtsLine, enforcement, isObserved, observedText, onControls } from "../../lib/controls.js";
import { h, render } from "../../lib/dom.js";
import { count, duration, plural } from "../../lib/format.js";
import { blank, command, head, mark, time } from "../../lib/parts.js";
import { card } from "./card.js";
import { causes, notices, warnings } from "./causes.js";
import { authorities, differences, lastHour, peers, validations } from "./fleet.js";
import { drawSquares, instances, tally } from "./instances.js";
import { verifier } from "./signed.js";

const NOT_KNOWN = { kind: "unknown", state: "unknown", cause: "unknown", validations: "????????", lease_left_ms: null };
const hasEnded = (row, ageMs) => row.kind === "serving" && row.lease_left_ms <= ageMs;

export function mount(root, signal) {
  const state = { samples: [] };
  const checks = verifier(redraw, signal);
  const loading = new Set();
  let newest, lastRead, frame, chosen;

  async function load(key, query, use = (answer) => answer) {
    if (loading.has(key)) return;
    loading.add(key);
    state[key] = await getJson(`health/${key}`, query, signal)
      .then(use, ({ message }) => ({ ...query, error: message }));
    loading.delete(key);
    if (key !== "history" || isStale()) redraw(); // or the next update draws it
  }

  function update() {
    const { instance, reason } = params();
    const name = (state.chosen = instance ?? (newest?.instances.length === 1 && newest.instances[0][0]));
    const verify = async (detail) => ({ ...detail, name, signed: await checks.report(detail.report, name) });
    if (name && !(isStale() && state.instance?.name === name)) load("instance", { name }, verify);
    if (/^EG/.test(reason) && state.reason?.cause !== reason) load("reason", { code: reason });
    redraw();
  }

  function redraw() {
    frame ||= requestAnimationFrame(() => {
      frame = 0;
      if (signal.aborted || !newest || !sources()) return;
      const fleet = isStale() ? { ...lastRead, peers: newest.peers } : newest;
      state.rows = readRows(fleet, isStale() ? 0 : serverNow() - fleet.at_ms);
      render(root, fleet.at_ms ? dashboard({ ...fleet, ...state, checks }) : unread(fleet));
      drawSquares(root, state.rows);
      root.toggleAttribute("data-ready", checks.isReady);
      if (chosen !== (chosen = params().instance)) root.querySelector("#card")?.focus();
    });
  }

  subscribe("health", (value) => {
    if (value.at_ms !== newest?.at_ms) lastRead = value;
    newest = value;
    // Draw once for both, unless verifying is slow.
    Promise.race([checks.beats(value.authorities), new Promise((go) => setTimeout(go, 50))]).then(update);
  }, signal);
  onControls(redraw, signal);
  const loadHistory = () => load("history", {}, ({ samples }) => (state.samples = samples));
  let ticks = 0;
  const timer = setInterval(() => {
    const ageMs = serverNow() - newest?.at_ms;
    if (!isStale() && state.rows?.some((row) => hasEnded(row, ageMs)) !== false) redraw();
    if (++ticks % (state.samples.length ? 20 : 4) === 0 && !document.hidden) loadHistory();
  }, 250);
  signal.addEventListener("abort", () => clearInterval(timer));
  loadHistory();
  render(root, blank("Reading the reports of all sidecars."));
  return update;
}

/** An instance whose lease has ended since the read does not count as serving. */
function readRows({ columns, instances: lists }, ageMs) {
  return lists.map((values) => {
    const row = {};
    columns.forEach((name, index) => (row[name] = values[index]));
    // The second check only says that a policy is loaded. It holds if that is also enforced.
    const word = enforcement(row.service);
    row.isObserved = isObserved(word);
    if (word !== "enforced") row.validations = row.validations.replace(/^(.)\+/, row.isObserved ? "$1o" : "$1?");
    return hasEnded(row, ageMs) ? { ...row, ...NOT_KNOWN } : row;
  });
}

const unread = (fleet) => blank("The console cannot read the reports, so it knows nothing about the fleet.",
  h("p", null, fleet.failure), command("epochgate status --fleet"));

function verdict({ rows, at_ms: atMs }) {
  const { total, serving, closed, unknown } = tally(rows);
  const share = `${count(serving)} of ${plural(total, "sidecar")}`;
  if (isStale()) return ["At ", time(atMs), `, ${share} served.`];
  if (!total) return "No sidecar reports.";
  const are = (number, what) => ` ${count(number)} ${number === 1 ? "is" : "are"} ${what}.`;
  return [`${share} ${serving === 1 || total === 1 ? "serves" : "serve"}.`,
    closed > 0 && h("span", { class: "bad" }, are(closed, "closed")),
    unknown > 0 && h("span", { class: "late" }, are(unknown, "not known")), observedText(enforcement())];
}

function dashboard(fleet) {
  const lease = fleet.serving > 0 && fleet.figures.shortest_lease_ms;
  const side = [fleet.chosen && card(fleet), causes(fleet), warnings(fleet)].filter(Boolean);
  return [
    head("Health", verdict(fleet), fleet.epoch ? `epoch ${fleet.epoch}` : "no epoch",
      lease && `shortest lease ${duration(lease)}`, mark("reported")),
    doubtsLine(),
    h("div", { class: "stack" }, notices(fleet)),
    h("div", { class: "cols" },
      h("div", { class: "w8 stack" }, instances(fleet), lastHour(fleet), peers(fleet), authorities(fleet)),
      h("div", { class: "w4 stack loose" }, h("div", { class: "stack first" }, side),
        fleet.rows.length > 0 && !fleet.chosen && validations(fleet), fleet.rows.length > 0 && differences(fleet))),
  ];
}
