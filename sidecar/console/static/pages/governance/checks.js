// Fetches and verifies each object once. A result has `by` (see `mark`), `why`, `body`, `sha256` and
// `signers`. In a verified result, they come from the signed bytes.

import { getJson } from "../../lib/api.js";
import { fromBase64, toText } from "../../verify/bytes.js";
import { openBeat, openBlob, openEarlierEpoch, openEpoch, openOrder } from "../../verify/objects.js";
import { openServerTrust } from "../../verify/remembered.js";
import { whyNotVerifiable } from "../../verify/signatures.js";

const RANKS = ["failed", "unchecked", "reported", "verified"];
const results = new Map();

async function once(basis, name, make) {
  const key = `${basis.by} ${basis.sha256} ${name}`;
  if (!results.has(key)) results.set(key, await make());
  return results.get(key);
}

export const weakest = (...all) => all.sort((a, b) => RANKS.indexOf(a.by) - RANKS.indexOf(b.by))[0];

// An object is at most as certain as its `basis`, which names it or its keys.
async function check({ sha256, fields, bytes, withheld }, basis, open) {
  const sent = { sha256, body: fields, bytes, signers: [] };
  if (basis.by !== "verified") return { ...sent, by: basis.by, why: basis.why };
  if (!bytes) return { ...sent, by: "reported", why: withheld };
  try {
    return { ...sent, ...(await open(fromBase64(bytes), basis, Date.now())), by: "verified" };
  } catch ({ code, message }) {
    // Sidecars keep an order whose key was revoked after they had read it.
    return { ...sent, by: code === "EG604" && open === openOrder ? "reported" : "failed", why: message };
  }
}

const checkOnce = (item, basis, open) =>
  once(basis, open.name + JSON.stringify(item), () => check(item, basis, open));

export async function loadObjects() {
  const [{ trust: items, epoch, orders }, why] = [await getJson("governance/objects"), await whyNotVerifiable()];
  const all = await check(items.find((one) => !one.bytes) ?? items[0], { by: why ? "unchecked" : "verified", why },
    () => openServerTrust(items.map((one) => fromBase64(one.bytes)), Date.now()));
  const documents = await Promise.all(items.map((one, at) => check(one, all, () => all.chain.at(at - items.length))));
  const trust = { ...documents.at(-1), source: all.source };
  const checkAll = (list, open) => Promise.all(list.filter(Boolean).map((one) => checkOnce(one, trust, open)));
  return { trust, documents, orders: await checkAll(orders, openOrder), epochs: await checkAll([epoch], openEpoch) };
}

export const checkBeat = (item, trust) => item && check(item, trust, (raw) => openBeat(raw, [trust], Date.now()));

/** Extends `epochs`, newest first, down to a number. The digest in each epoch proves the one before. */
export async function loadEpochs({ epochs, documents }, number) {
  let later = epochs.at(-1);
  while (later?.body.seq > Math.max(1, number) && later.by !== "failed") {
    for (const item of (await getJson("governance/epochs", { last: later.body.seq - 1, count: 50 })).epochs) {
      const earlier = await checkOnce(item, later, (raw) => openEarlierEpoch(raw, later, documents));
      if (epochs.at(-1) === later) epochs.push(earlier); // unless another call was faster
      later = earlier;
    }
  }
}

/** Returns the file that `basis` names. If it cannot be read, the result has no `body`. */
export const loadFile = (ref, basis) =>
  once(basis, ref.sha256, async () => check(await getJson("governance/file", { sha256: ref.sha256 }), basis,
    async (raw) => ({ sha256: ref.sha256, body: JSON.parse(toText(await openBlob(raw, ref))) })))
    .catch(({ status, message }) => ({ by: status === 502 ? "failed" : "unchecked", why: message }));

/** Returns the entries of an epoch as a Map by service. */
export async function loadEntries(epoch) {
  if (!epoch.body.services) return { ...epoch, body: new Map() };
  const index = await loadFile(epoch.body.services, epoch);
  const parts = await Promise.all(Object.values(index.body?.parts ?? {}).map((sha256) => loadFile({ sha256 }, index)));
  const isWhole = [index, ...parts].every((one) => one.body && one.by !== "failed");
  const body = isWhole && new Map(parts.flatMap((one) => Object.entries(one.body.services)));
  return { ...weakest(index, ...parts), body };
}
