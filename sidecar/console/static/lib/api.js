// Talks to the console's server: JSON routes, and one stream of events for the whole page.

const RETRY_MS = 1000;
const SILENCE_MS = 5000; // after a change of the network, a stream can be dead without an error
const subscribers = new Map(); // topic -> set of functions
const newest = new Map();
let stream = null;
let retry = null;
let streamTopics = "";
let received = null; // both local clocks when the last event `sources` arrived

/** Returns the answer of api/PATH. Throws an error with the server's message, and its `status`. */
export async function getJson(path, query = {}, signal = undefined) {
  let response;
  try {
    response = await fetch(`api/${path}${queryText(query)}`, { signal });
  } catch (error) {
    throw signal?.aborted ? error : new Error("The console's server cannot be reached.");
  }
  const body = await response.json().catch(() => null);
  if (response.ok && body) return body;
  const message = body?.error ?? `The console's server has answered with status ${response.status}.`;
  throw Object.assign(new Error(message), { status: response.status });
}

/** Returns "?a=1" or "", and leaves out empty values. */
export function queryText(query) {
  const pairs = Object.entries(query).filter(([, value]) => value != null && value !== "");
  return pairs.length ? `?${new URLSearchParams(pairs)}` : "";
}

/** Calls `receive` with each new value of a topic, until `signal` is aborted. */
export function subscribe(topic, receive, signal) {
  if (!subscribers.has(topic)) subscribers.set(topic, new Set());
  subscribers.get(topic).add(receive);
  signal?.addEventListener("abort", () => {
    subscribers.get(topic).delete(receive);
    if (!subscribers.get(topic).size) [subscribers, newest].forEach((map) => map.delete(topic));
    setTimeout(connect);
  });
  if (newest.has(topic)) queueMicrotask(() => signal?.aborted || receive(newest.get(topic)));
  setTimeout(connect);
}

// A browser opens only six connections to one server, so hidden tabs give theirs up.
function connect() {
  const topics = document.hidden ? "" : [...subscribers.keys()].sort().join(",");
  if (topics === streamTopics) return;
  stream?.close();
  streamTopics = topics;
  stream = topics ? new EventSource(`api/events?topics=${topics}`) : null;
  if (!stream) return;
  for (const topic of subscribers.keys()) stream.addEventListener(topic, (event) => deliver(topic, JSON.parse(event.data)));
  stream.onerror = () => {
    stream.close();
    reconnectIn(RETRY_MS);
  };
  reconnectIn(SILENCE_MS);
}

function reconnectIn(delayMs) {
  clearTimeout(retry);
  retry = setTimeout(() => {
    streamTopics = null;
    connect();
  }, delayMs);
}
document.addEventListener("visibilitychange", connect);

function deliver(topic, value) {
  if (!subscribers.has(topic)) return;
  reconnectIn(SILENCE_MS);
  newest.set(topic, value);
  if (topic === "sources") received = [performance.now(), Date.now()];
  for (const receive of subscribers.get(topic)) receive(value);
}

/** Returns the last event `sources`, or undefined. */
export const sources = () => newest.get("sources");

/** Returns the server's time. The first local clock stops during sleep; the second can be set back. */
export function serverNow() {
  if (!received) return Date.now();
  return sources().now_ms + Math.max(performance.now() - received[0], Date.now() - received[1]);
}

/** Returns how long ago a quorum of peers has answered, or null if it never has. */
export const silenceMs = () => (sources()?.heard_ms == null ? null : Math.max(0, serverNow() - sources().heard_ms));

/** Returns whether every lease that the page knows has ended since the last answer. */
export const isStale = () => silenceMs() !== null && silenceMs() > sources().ttl_ms;
