// The Execution Lineage Explorer: the search field, and the results or one family below it.

import { go, link, params } from "../../lib/address.js";
import { getJson, subscribe } from "../../lib/api.js";
import { h, render } from "../../lib/dom.js";
import { plural } from "../../lib/format.js";
import { blank } from "../../lib/parts.js";
import { createFamily } from "./family.js";
import { coverage, results, searchLink, warnings } from "./results.js";

const FIELDS = "id: parent: trace: subject: tenant: route: reason: instance: decision: since: until:";

export function mount(root, signal) {
  const input = h("input", {
    type: "search", "aria-label": "Search decisions", "aria-describedby": "fields", spellcheck: "false",
    placeholder: "Decision ID, trace ID, subject digest, route or reason",
  });
  const [notes, view] = [h("div"), h("div", { class: "page" })];
  const [footer, spoken] = [h("p", { class: "small soft" }), h("p", { class: "unseen", role: "status" })];
  let status = { state: "opening" };
  let address;
  let shown = {}; // what the address asks for: `found`, `family` or `error`

  function submit(event) {
    event.preventDefault();
    address = shown.family = null;
    go(link("lineage", { q: input.value.trim() }));
  }

  async function load() {
    const { q, before, decision } = params();
    address = location.search;
    if (shown.q !== (q ?? "")) input.value = q ?? "";
    const isLoading = !shown.family?.choose(decision);
    const mine = (shown = { ...shown, q: q ?? "", isLoading });
    const answer = { q: mine.q, seen: status };
    draw();
    if (!isLoading) return;
    try {
      if (!decision) answer.found = await getJson("lineage/search", { q, before }, signal);
      const id = decision || answer.found.family;
      if (id) answer.family = createFamily(await getJson("lineage/family", { decision: id }, signal), id, draw);
    } catch (error) {
      answer.error = error;
    }
    if (mine !== shown || signal.aborted) return;
    shown = answer;
    root.dataset.ready = "";
    followIndex();
  }

  function reload() {
    shown.family = null;
    load();
  }

  // Results change only when the visitor asks for it, unless there are none yet.
  function followIndex() {
    const isEmpty = shown.error ? shown.error.status !== 400 : shown.found?.total === 0;
    if (isEmpty && !shown.isLoading && shown.seen !== status) reload();
    else draw();
  }

  function content() {
    const { error, family, found, q } = shown;
    if (error?.status === 400) return blank("This search is not valid.", h("p", null, error.message));
    if (status.state === "off") {
      return blank("This console reads no audit logs.",
        h("p", null, "List their folders under ", h("code", null, "spec.logs"), " in its configuration."));
    }
    if (error && error.status !== 404) {
      return blank("Nothing was searched.", h("p", null, error.message !== status.error && error.message),
        h("p", null, h("button", { onclick: reload }, "Try again")));
    }
    if (error || found?.total === 0 && !family) {
      return blank(error ? "This decision was not found." : q ? "No decision matches." : "There are no decisions yet.",
        h("p", null, coverage(status), " Pruned records and the logs in other folders cannot be found here."),
        q && h("p", null, searchLink("", "Show the newest decisions")));
    }
    if (!family && !found) return blank("Searching the index.");
    const added = status.decisions - (shown.seen.decisions ??= status.decisions);
    const news = added > 0 &&
      h("button", { class: "link", onclick: reload }, `Refresh (${plural(added, "new decision")} in the logs)`);
    return family ? family.draw(news) : results(found, news);
  }

  function draw() {
    view.ariaBusy = Boolean(shown.isLoading);
    render(view, content());
    render(notes, warnings(status));
    render(footer, status.logs > 0 && !view.querySelector(".blank") && coverage(status));
    render(spoken, view.querySelector(".verdict").textContent);
  }

  render(root, h("h1", null, "Execution Lineage Explorer"),
    h("form", { class: "search", role: "search", onsubmit: submit }, input, h("button", null, "Search"),
      h("p", { id: "fields", class: "small soft" }, "Paste a value, or combine ", h("code", null, FIELDS),
        " as in ", searchLink("decision:deny since:15m"))),
    notes, view, footer, spoken);
  subscribe("lineage", (value) => {
    status = value;
    followIndex();
  }, signal);
  load();
  return () => address !== location.search && load();
}
