// The two drawings of the demo. Horizontal positions are percentages, so text keeps its size.

import { h } from "../../lib/dom.js";
import { count } from "../../lib/format.js";

const text = (x, y, anchor, content, kind) => h("text", { x, y, "text-anchor": anchor, class: kind }, content);
const line = (kind, x1, y1, x2, y2) => h("line", { class: kind, x1, y1, x2, y2 });
const at = (x, y, child) => h("svg", { x, y }, child);
const cross = (x, y) => at(x, y, h("path", { class: "cross", d: "M-4-4l8 8m0-8l-8 8" }));
const chart = (label, height, ...content) =>
  h("svg", { class: "chart", role: "img", "aria-label": label, style: { height: `${height}px` } }, content);

/** The remaining lease over time, and below it the result of each request. */
export function leaseChart({ leases, requests, story, now_ms: now, window_ms: span, ttl_ms: ttl }) {
  const x = (ms) => 100 - (100 * (now - ms)) / span;
  const shown = leases.filter(([ms]) => x(ms) >= 0);
  const points = shown.map(([ms, left]) => `${x(ms)},${100 - (100 * left) / ttl}`).join(" ");
  const closed = shown.map(([ms, left], i) =>
    (left === null ? `M${x(ms)} 0H${x(shown[i + 1]?.[0] ?? now)}V100H${x(ms)}z` : ""));
  const pressed = story.slice(0, -1).filter((step) => x(step.at_ms) >= 0);
  return chart(`The remaining lease during the last ${span / 1e3} seconds`, 180,
    h("svg", { y: 16, height: 120, viewBox: "0 0 100 100", preserveAspectRatio: "none" },
      h("path", { class: "wash", d: closed.join("") }),
      h("path", { class: "grid", d: "M0 0H100M0 50H100" }),
      h("path", { class: "axis", d: "M0 100H100" }),
      h("path", { class: "axis off", d: pressed.map((step) => `M${x(step.at_ms)} 0V100`).join("") }),
      h("polyline", { class: "is", points })),
    text(0, 10, "start", `${count(ttl)} ms`),
    text("100%", 10, "end", pressed[0] && `dashed: ${pressed[0].title}`),
    text(0, 176, "start", `${span / 1e3} s ago`), text("50%", 176, "middle", "| permitted, × denied or failed"),
    text("100%", 176, "end", "now"),
    requests.filter(([ms]) => x(ms) >= 0).map(([ms, status]) =>
      (status === 200 ? line("is", `${x(ms)}%`, 146, `${x(ms)}%`, 158) : cross(`${x(ms)}%`, 152))));
}

/** The processes, and the way of beats and requests between them. */
export function partiesChart({ gate, peers, faults, answers, is_authority_silent: isSilent }) {
  const [links, boxes, words] = [[], [], []];
  const link = (works, x1, y1, x2, y2) => links.push(line(works ? "is" : "axis off", `${x1}%`, y1, `${x2}%`, y2),
    !works && cross(`${(x1 + x2) / 2}%`, (y1 + y2) / 2));
  const box = (x, y, name, says, isBad) => {
    words.push(`${name}: ${says}`);
    boxes.push(h("g", { class: isBad ? "party down" : "party" },
      h("rect", { x: `${x - 13}%`, y, width: "26%", height: 40, rx: 3 }),
      text(`${x}%`, y + 17, "middle", name, "name"), text(`${x}%`, y + 31, "middle", says)));
  };
  box(50, 1, "Authority", isSilent ? "silent" : "signs beats", isSilent);
  ["p1", "p2", "p3"].forEach((peer, index) => {
    const [x, result, isCut] = [13 + 37 * index, peers[peer], faults.peers && index < 2];
    const isForged = faults.forgery && index === 2;
    link(!isSilent && !isCut, 50, 41, x, 81);
    link(!isCut && result && result !== "no answer", x, 121, 50, 161);
    const says = isCut ? "cut" : isForged ? "forges" : { ok: "fresh beat", EG103: "old beat" }[result] ?? result;
    box(x, 81, `Peer ${peer}`, says ?? "not read", isCut || isForged);
  });
  const { status } = answers[0];
  link(status !== 0, 26, 181, 37, 181);
  link(gate.is_open, 63, 181, 74, 181);
  box(13, 161, "Client", status ? `gets ${status}` : "no answer");
  box(50, 161, "Gate", gate.is_open ? "open" : gate.reason ? "closed" : "down", !gate.is_open);
  box(87, 161, "Model", gate.is_open ? "answers" : "not asked");
  return chart(words.join(". "), 203, boxes, links);
}
