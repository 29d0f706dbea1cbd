// Ed25519 signatures and DSSE envelopes (core/envelope.py).

import { digestOf, fromBase64, fromHex, joinBytes, limitSize, need, toBytes, toHex } from "./bytes.js";
import { ENVELOPE, load } from "./formats.js";

const PRIME = 2n ** 255n - 19n;
const ORDER_8 = 0x05fc536d880238b13933c6d305acdfd5f098eff289f4c345b027b2c28f95e826n;
const GROUP_ORDER = 2n ** 252n + 0x14def9dea2f79cd65812631a5cf5d3edn;
const littleEndian = (bytes) => BigInt(`0x${toHex(bytes.slice().reverse())}`);

// Like libsodium, refuse points of small order and non-canonical ones. WebCrypto may accept them.
function isStrongPoint(bytes) {
  const y = littleEndian(bytes) % 2n ** 255n;
  return y > 1n && y < PRIME - 1n && y !== ORDER_8 && y !== PRIME - ORDER_8;
}

/** Returns whether a key, given in hex, has signed a message. */
export async function isSigned(publicHex, message, signature) {
  const point = fromHex(publicHex);
  if (signature.length !== 64 || littleEndian(signature.slice(32)) >= GROUP_ORDER) return false;
  if (!isStrongPoint(point) || !isStrongPoint(signature.slice(0, 32))) return false;
  return crypto.subtle.importKey("raw", point, "Ed25519", false, ["verify"])
    .then((key) => crypto.subtle.verify("Ed25519", key, signature, toBytes(message)))
    .catch(() => false);
}

/** Returns null if this browser can verify. Otherwise it returns the reason, and what to do. */
export async function whyNotVerifiable() {
  if (!globalThis.crypto?.subtle) {
    return "The browser verifies signatures only on secure pages. Open this page with HTTPS or on localhost.";
  }
  // RFC 8032 section 7.1, test 2.
  const key = "3d4017c3e843895a92b70aa74d1b7ebc9c982ccf2ec4968cc0cd55f12af4660c";
  const signature = fromBase64(
    "kqAJqfDUyrhyDoILX2QlQKKye1QWUD+Ps3YiI+vbadoIWsHkPhWZbkWPNhPQ8R2MOHsurrQwKu6wDSkWErsMAA==");
  if ((await isSigned(key, "r", signature)) && !(await isSigned(key, "s", signature))) return null;
  return "This browser cannot verify Ed25519 signatures. Use Chrome 137, Firefox 129, Safari 17 or a later version.";
}

export const keyIdOf = (hex) => digestOf(`{"keytype":"ed25519","keyval":{"public":"${hex}"},"scheme":"ed25519"}`);

/** Parses an envelope of the expected type, but does not verify it. */
export function parseEnvelope(raw, type, maxBytes) {
  const wire = load(raw, ENVELOPE, 2 * maxBytes + 4096);
  need(wire.signatures.length <= 16, "EG610", "The envelope has more than 16 signatures.");
  const payload = limitSize(fromBase64(wire.payload), maxBytes);
  const signatures = new Map(wire.signatures.map(({ keyid, sig }) => [keyid, fromBase64(sig)]));
  need(signatures.size === wire.signatures.length, "EG608", "A key ID appears twice.");
  need(wire.payloadType === type, "EG609", `The payload does not have the type ${type}.`);
  return { payload, signatures, message: joinBytes(`DSSEv1 ${type.length} ${type} ${payload.length} `, payload) };
}

/** Returns the IDs of those `keys` that have signed. An ID is the digest of its key, so each key counts once. */
export async function signersOf({ signatures, message }, keys) {
  const signers = [];
  for (const [id, signature] of signatures) {
    if (keys.has(id) && (await isSigned(keys.get(id), message, signature))) signers.push(id);
  }
  return signers.sort();
}
