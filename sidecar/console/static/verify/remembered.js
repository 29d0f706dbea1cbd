// The trust document or fingerprint that the visitor has brought or confirmed, for all pages.

import { need, orNull } from "./bytes.js";
import { savedJson } from "./json.js";
import { openTrust, openTrustChain, parseTrust } from "./trust.js";

const STORAGE_KEY = "epochgate.trust";
// Other local files could write to the storage of file: pages.
const storage = orNull(() => (location.protocol === "file:" ? null : localStorage));
let unstored = null;

/** Sends the event "change". */
export const trustChanges = new EventTarget();
const announce = () => trustChanges.dispatchEvent(new Event("change"));
addEventListener("storage", ({ key }) => (key ?? STORAGE_KEY) === STORAGE_KEY && announce());

/** Returns `{fingerprint, raw}` or null. `raw` is present if the visitor has brought the document. */
export const remembered = () => unstored ?? orNull(() => JSON.parse(storage.getItem(STORAGE_KEY)));

function store(value) {
  unstored = orNull(() => (storage.setItem(STORAGE_KEY, JSON.stringify(value)), true)) ? null : value;
  announce();
}

export const forgetTrust = () => store(null);

export async function bringTrust(file) {
  const raw = savedJson(file);
  store({ fingerprint: (await openTrust(raw, Date.now())).sha256, raw });
}

export function confirmFingerprint(text) {
  const fingerprint = text.replace(/\s|^\s*sha256:/gi, "").toLowerCase();
  need(/^[0-9a-f]{64}$/.test(fingerprint), "EG608", "A fingerprint has 64 hexadecimal digits.");
  store({ fingerprint });
}

/** Returns the document that was brought, or the confirmed one among `raws`, or null. */
export async function rememberedAmong(raws) {
  const known = remembered();
  for (const raw of known && !known.raw ? raws : []) {
    if ((await parseTrust(raw).catch(() => null))?.sha256 === known.fingerprint) return raw;
  }
  return known?.raw ?? null;
}

/**
 * Verifies the server's trust documents, the oldest first. Returns `{chain, trust, source}`, where `source`
 * is "brought", "confirmed" or "server". Throws if they are not connected to what is remembered.
 */
export async function openServerTrust(raws, nowMs) {
  const known = remembered();
  const has = (chain) => chain.some(({ sha256 }) => sha256 === known.fingerprint);
  let chain = await openTrustChain(raws, nowMs);
  if (known?.raw && !has(chain)) chain = await openTrustChain([known.raw, ...raws], nowMs).catch(() => []);
  need(!known || has(chain), "EG605", "The server's trust documents do not match the one that this browser remembers.");
  need(chain.length, "EG607", "The server has sent no trust document.");
  return { chain, trust: chain.at(-1), source: known ? (known.raw ? "brought" : "confirmed") : "server" };
}
