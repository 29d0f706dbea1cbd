// The fingerprint of the trust document that the visitor has confirmed, for all pages.

import { need, orNull } from "./bytes.js";
import { openTrustChain, parseTrust } from "./trust.js";

const STORAGE_KEY = "epochgate.trust";
// Other local files could write to the storage of file: pages.
const storage = orNull(() => (location.protocol === "file:" ? null : localStorage));
let unstored = null;

/** Sends the event "change". */
export const trustChanges = new EventTarget();
const announce = () => trustChanges.dispatchEvent(new Event("change"));
addEventListener("storage", ({ key }) => (key ?? STORAGE_KEY) === STORAGE_KEY && announce());

/** Returns `{fingerprint}` or null. */
export const remembered = () => unstored ?? orNull(() => JSON.parse(storage.getItem(STORAGE_KEY)));

function store(value) {
  unstored = orNull(() => (storage.setItem(STORAGE_KEY, JSON.stringify(value)), true)) ? null : value;
  announce();
}

export const forgetTrust = () => store(null);

export function confirmFingerprint(fingerprint) {
  need(/^[0-9a-f]{64}$/.test(fingerprint), "EG608", "A fingerprint has 64 hexadecimal digits.");
  store({ fingerprint });
}

/** Returns the confirmed document if it is among `raws`, or null. */
export async function rememberedAmong(raws) {
  const known = remembered();
  for (const raw of known ? raws : []) {
    if ((await parseTrust(raw).catch(() => null))?.sha256 === known.fingerprint) return raw;
  }
  return null;
}

/**
 * Verifies the server's trust documents, the oldest first. Returns `{chain, trust, source}`, where `source`
 * is "confirmed" or "server". Throws if the visitor has confirmed a document that is not among them.
 */
export async function openServerTrust(raws, nowMs) {
  const [known, chain] = [remembered(), await openTrustChain(raws, nowMs)];
  const isConnected = chain.some(({ sha256 }) => !known || sha256 === known.fingerprint);
  need(isConnected, "EG605", "None of the server's trust documents has the fingerprint that you have confirmed.");
  return { chain, trust: chain.at(-1), source: known ? "confirmed" : "server" };
}
