// The page Governance. Its top follows each beat, and the rest is drawn when it changes.

import { params } from "../../lib/address.js";
import { getJson, isStale, serverNow, silenceMs, subscribe } from "../../lib/api.js";
import { controls, doubtsLine, enforcement, observedText, onControls } from "../../lib/controls.js";
import { h, render } from "../../lib/dom.js";
import { plural } from "../../lib/format.js";
import { blank, command, head, mark, notice, part, time } from "../../lib/parts.js";
import { countOrders, orderSet } from "../../verify/objects.js";
import { remembered } from "../../verify/remembered.js";
import { failure, fileBoxes, forgetButton, keysBox, markOf, p, quote, scopeText } from "./boxes.js";
import { servicesBox, signedBy, soft, to, toSigned } from "./boxes.js";
import { checkBeat, loadEntries, loadEpochs, loadFile, loadObjects, weakest } from "./checks.js";
import { PAGE_SIZE, differenceBox, historyBox, signedBox } from "./history.js";

const GRACE_MS = 2000; // a beat may name an object shortly before the console has read it
const CLOCK_ERROR_MS = 60000;
const TITLE = "Governance";
const unchecked = (why) => ({ by: "unchecked", why });
const asValue = (error) => error;

// Adds what is in force, and whether the beat confirms that the list of halts is `complete`.
async function judge(objects, beat) {
  const { trust, orders, epochs: [newest] } = objects;
  const valid = orders.filter((one) => one.by !== "failed");
  const halts = valid.filter(({ body }) =>
    body.action === "halt" && body.scope.kind !== "drill" && !valid.some((one) => one.body.clears === body.halt_id));
  const state = { ...objects, beat, halts, seq: newest?.body.seq, complete: unchecked("No beat confirms this.") };
  const { issued_at, ttl_ms, epoch, halts: named } = beat?.body ?? {};
  const end = issued_at + ttl_ms + trust.body.limits.skew_max_ms;
  if (!(serverNow() < end) || beat.by === "failed") return state;
  const basis = weakest(beat, ...orders);
  const size = countOrders(orders);
  const isSame = basis.by === "verified" ? (await orderSet(orders)).sha256 === named.sha256 : named.seq === size;
  if (isSame) state.complete = Date.now() < end + CLOCK_ERROR_MS ? basis : unchecked("By your clock, the beat is old.");
  const isBehind = (!isSame && named.seq >= size) || beat.body.trust.version > trust.body.version
    || !(epoch.seq < state.seq || epoch.sha256 === newest?.sha256);
  return { ...state, isBehind, isFresh: true, seq: Math.min(state.seq, epoch.seq) };
}

function verdict({ trust, seq, beat, isFresh, isBehind, halts, orders, complete }, { body }, service) {
  const [name, { services }, now] = [`Epoch ${body.seq}`, body.scope, serverNow()];
  const closed = (why) => h("span", { class: "bad" }, `${why}, so sidecars deny all requests.`);
  if (body.seq !== seq) return `${name} ${body.seq < seq ? "no longer governs" : "is not in force yet"}.`;
  if (isStale()) return `${name} was the newest.`;
  if (isBehind || [beat, ...orders].some((one) => one?.by === "failed")) return "It is not known what governs now.";
  if (now >= trust.body.expires) return closed("The trust document has expired");
  if (now >= body.not_after || now < body.not_before) return closed(`${name} is not valid now`);
  if (!isFresh) return closed(`No authority confirms epoch ${seq}`);
  if (service && services[0] && !services.includes(service)) return closed(`${name} does not list ${service}`);
  const whom = service ?? (services[0] ? plural(services.length, "service") : "all services");
  return [`${name} governs ${whom}.`, observedText(body.enforcement === "observe" ? "observed" : enforcement(service)),
    !halts[0] && complete.by !== "unchecked" && " No halt is in force."];
}

function drawTop(state, news, epoch) {
  const { beat, halts } = state;
  const failed = (what, ...all) =>
    all.filter((one) => one?.by === "failed").slice(0, 1).map((one) => failure(what, one));
  return [
    failed("A halt or clear", ...state.orders), failed("The beat", beat), failed("The epoch", epoch),
    halts[0] && notice("closed",
      `${isStale() ? "Was halted" : "Halted"}: ${scopeText(halts[0].body.scope)}${
        halts[1] ? `, and ${halts.length - 1} more` : ""}.`,
      halts.map((one) => [
        p(halts[1] && h("b", null, `${scopeText(one.body.scope)}: `), quote(one.body.reason), " Says it is ",
          quote(one.body.requested_by), " at ", time(one.body.issued_at), ", ",
          toSigned(one.sha256, signedBy(one)), ". ", markOf(one)),
        command(`epochgate clear ${one.body.halt_id.replace(/\W/g, "")}`),
      ])),
    news.problems.map(({ title, text }) => notice("closed", title, p(text, " ", mark("reported")))),
    epoch && epoch.by !== "failed" && head(TITLE, verdict(state, epoch, params().service),
      [quote(epoch.body.reason), " ", toSigned("epoch", signedBy(epoch)), " ", markOf(epoch)],
      beat && [toSigned("beat", "beat"), " at ", time(beat.body.issued_at), " ", markOf(beat)],
      h("span", { id: "halts" }, `${plural(halts.length, "halt")} `, markOf(state.complete)),
      state.trust.source === "server" && "with keys from this server",
      !params().signed && !params().from && h("a", { href: "#history" }, "History"),
      location.search && to({}, "Back to the overview")),
    doubtsLine(),
  ];
}

async function drawRest(state, news, epoch, log) {
  const { service, signed, from, to: until, page, epoch: chosen } = params();
  const { trust, epochs, beat } = state;
  const compare = async (query) => differenceBox(query, await getJson("governance/difference", query).catch(asValue));
  const named = new Map([...state.documents, ...state.orders].map((one) => [one.sha256, one])).set("beat", beat);
  const left = [];
  if (epoch && epoch.by !== "failed") {
    const entries = await loadEntries(epoch);
    const { by, why } = service ? entries : epoch;
    const own = { ...epoch, by, why, body: { ...epoch.body, ...(entries.body && entries.body.get(service)) } };
    const [policy, routes, profile] = await Promise.all(["policy", "routes", "profile"].map((key) =>
      own.body[key].name !== "baseline" && (service && !entries.body ? entries : loadFile(own.body[key], own))));
    named.set("epoch", epoch).set("policy", policy).set("routes", routes).set("profile", profile);
    const note = entries.body && part(`Service ${service}`, markOf(entries),
      p(entries.body.has(service) ? "It has an entry, which is applied below." : "It uses the default."));
    left.push(service ? note : own.body.services && servicesBox(entries, chosen),
      fileBoxes(own, policy, routes, profile));
  }
  if (signed) return named.get(signed) ? signedBox(named.get(signed)) : blank("The peers have no such object.");
  if (from && until) return compare({ from, to: until, service });
  const query = { service, epoch: chosen, page: Math.max(1, parseInt(page) || 1) };
  const problem = await loadEpochs(state, epochs[0]?.body.seq - query.page * PAGE_SIZE).catch(asValue);
  const words = await getJson("governance/enforcement", { page: query.page }).catch(asValue);
  return h("div", { class: "cols" },
    h("div", { class: "w7 stack" }, left,
      left[1] && epoch.body.seq > 1 && await compare({ from: epoch.body.seq - 1, to: epoch.body.seq, service })),
    h("div", { class: "w5 stack" },
      part("What expires next", mark("reported"), news.expiry.map((one) =>
        h("p", { class: one.status !== "ok" && "soon" },
          h("b", null, one.summary), h("br"), soft(time(one.not_after_ms), ". ", one.text)))),
      keysBox(trust, [trust, epochs[0], beat, ...state.halts]),
      h("div", { id: "history" }, historyBox(state, log, query, problem, words))));
}

export function mount(root, signal) {
  const [top, rest] = [h("div", { class: "stack" }), h("div", { class: "stack" })];
  let news, objects, log = { records: [], problems: [] }, behindSince, round = 0;
  const seen = {};
  const isNew = (name, ...values) => seen[name] !== (seen[name] = JSON.stringify(values));
  const only = (...content) => {
    seen.rest = render(rest);
    root.toggleAttribute("data-ready", !!news);
    render(top, h("h1", null, TITLE), content);
  };

  async function draw(mine) {
    if (isNew("objects", news.revision, remembered())) objects = loadObjects();
    if (isNew("log", news.log_revision)) {
      getJson("governance/log").then((value) => (log = value), () => delete seen.log);
    }
    const loaded = await objects;
    const { trust } = loaded;
    if (trust.by === "failed") return only(failure("The trust document", trust), remembered() && forgetButton());
    const state = await judge(loaded, await checkBeat(news.beat, trust));
    const number = +params().epoch || state.seq;
    const problem = await loadEpochs(state, number).catch(asValue);
    if (mine !== round) return;
    const epoch = state.epochs.find((one) => one.by === "failed" || one.body.seq === number);
    behindSince = state.isBehind ? behindSince ?? Date.now() : undefined;
    render(top, Date.now() - behindSince > GRACE_MS
      && failure("This server's answer", { why: "A signed beat names an epoch, halt or key that it has not sent." }),
    drawTop(state, news, epoch), !epoch && [h("h1", null, TITLE), number || state.isBehind
      ? blank("This epoch cannot be shown.", p(problem?.message ?? "The peers do not have it."))
      : blank("No epoch has been issued.", p("Sidecars deny all requests (EG101) until you sign one:"),
        command("epochgate epoch issue --policy policy.yaml --routes routes.yaml"))]);
    // The key changes every 8 s, so that failed requests are repeated.
    if (!isNew("rest", seen.objects, location.search, number, log, controls().permits, Date.now() >> 13)) return;
    const [key, content] = [seen.rest, await drawRest(state, news, epoch, log)];
    if (key === seen.rest) render(rest, content);
    root.dataset.ready = "";
  }

  const update = () => news && silenceMs() !== null && draw(++round).catch((error) => {
    delete seen.objects;
    if (!isStale()) only(blank("The governance cannot be shown.", p(error.message, " This page tries again.")));
  });
  render(root, top, rest);
  only(blank("Waiting for a read quorum of the peers."));
  subscribe("governance", (value) => update((news = value)), signal);
  onControls(update, signal);
  subscribe("sources", update, signal);
  return update;
}
