// Trust documents, their chain, and the thresholds of roles (core/objects/trust.py).

import { Refusal, digestOf, need } from "./bytes.js";
import { TRUST, load } from "./formats.js";
import { keyIdOf, parseEnvelope, signersOf } from "./signatures.js";

/** Parses a trust document, but does not verify it. */
export async function parseTrust(raw) {
  const envelope = parseEnvelope(raw, "application/vnd.epochgate.trust.v1+json", 65536);
  return { envelope, body: load(envelope.payload, TRUST, 65536), sha256: await digestOf(envelope.payload) };
}

const isRevoked = (trust, id) => trust.body.revoked.some(({ keyid }) => keyid === id);

/** Returns the keys of a role that are not revoked, as `{id, public, not_after}`. */
export const roleKeys = (trust, role) =>
  trust.body.roles[role].keyids.filter((id) => !isRevoked(trust, id)).map((id) => ({ id, ...trust.body.keys[id] }));

const PROBLEMS = [ // from the least to the most specific
  ["EG603", "No key of the trust document with this role has signed."],
  ["EG604", "A key that has signed is revoked or expired."],
  ["EG602", "Too few keys have signed."],
  ["EG601", "A signature is invalid."],
];

/** Returns `{role, signers, threshold}` for the first role of which enough keys have signed at `atMs`. */
export async function countSigners(trust, envelope, roles, atMs, { single = false, former = [] } = {}) {
  let problem = 0;
  for (const role of roles) {
    const listed = roleKeys(trust, role);
    const usable = listed.filter((key) => key.not_after === null || atMs < key.not_after)
      .concat(former.filter((key) => key.role === role && atMs <= key.until));
    const keys = new Map(usable.map((key) => [key.id, key.public]));
    const signers = await signersOf(envelope, keys);
    const threshold = single ? 1 : trust.body.roles[role].threshold;
    if (signers.length >= threshold) return { role, signers, threshold, bodies: trust.bodies ?? [trust.body] };
    const named = [...envelope.signatures.keys()];
    const isInvalid = named.some((id) => keys.has(id) && !signers.includes(id));
    const isEnded = named.some((id) => isRevoked(trust, id) || listed.some((key) => key.id === id));
    problem = Math.max(problem, isInvalid ? 3 : signers.length ? 2 : +isEnded);
  }
  const [code, sentence] = PROBLEMS[problem];
  const { threshold } = trust.body.roles[roles[0]];
  throw new Refusal(code, `${sentence} The role ${roles[0]} needs ${single ? 1 : threshold} of its keys.`);
}

const short = (id) => id.slice(0, 16);
export const keyName = (id, { keys }) => (keys[id]?.holder ? `${keys[id].holder} (${short(id)})` : short(id));

/** Names the signers of an object as the trust document of its time does. */
export function nameSigners({ signers, role, threshold, bodies, body }) {
  const by = (body.trust ?? body).version;
  const then = bodies.findLast((one) => (by ? one.version <= by : one.issued_at <= body.issued_at)) ?? bodies[0];
  return `${signers.map((id) => keyName(id, then)).join(", ")}; ${signers.length} of ${
    then.roles[role].keyids.length} ${role} keys, ${threshold} needed`;
}

async function checkConsistent({ _type, keys, roles, quorum: { n, r, w } }) {
  need(_type === "urn:epochgate:trust:v1", "EG609", "This is no trust document.");
  for (const [id, key] of Object.entries(keys)) {
    const isEd25519 = key.keytype === "ed25519" && key.scheme === "ed25519";
    need(isEd25519 && id === (await keyIdOf(key.public)), "EG609", "A key or its ID is invalid.");
  }
  for (const [role, { keyids, threshold }] of Object.entries(roles)) {
    const known = new Set(keyids.filter((id) => id in keys)).size;
    need(known === keyids.length && (!known || threshold <= known), "EG609", `The role ${role} is invalid.`);
  }
  need(r <= n && w <= n && r + w > n, "EG609", "The quorum is invalid.");
}

// Halts stay in force after their keys were replaced, so these keys are kept.
function formerKeys(before, next) {
  const retired = ["halt", "epoch", "root", "resume"].flatMap((role) =>
    roleKeys(before, role).map((key) => ({ ...key, role, until: next.body.issued_at })));
  return [...before.former, ...retired]
    .filter(({ id, role }) => !isRevoked(next, id) && !next.body.roles[role].keyids.includes(id));
}

/**
 * Verifies a trust document with its own root keys, and as the successor of `before` if that is given.
 * Returns `{body, sha256, signers, threshold}`; `sha256` is the fingerprint. It may have expired.
 */
export async function openTrust(raw, nowMs, before = null) {
  const { envelope, body, sha256 } = await parseTrust(raw);
  const signedAt = Math.min(body.issued_at, nowMs);
  if (before) {
    await countSigners(before, envelope, ["root"], signedAt);
    const { domain, version, issued_at } = before.body;
    need(body.domain === domain, "EG609", "The trust document is for another fleet.");
    const follows = body.version === version + 1 && body.prev_sha256 === before.sha256 && body.issued_at >= issued_at;
    need(follows, "EG605", `Trust document ${body.version} does not follow document ${version}.`);
  }
  await checkConsistent(body);
  const signed = await countSigners({ body }, envelope, ["root"], signedAt);
  const bodies = [...before?.bodies ?? [], body];
  return { body, sha256, ...signed, bodies, former: before ? formerKeys(before, { body }) : [] };
}

/** Verifies consecutive trust documents, the oldest first, and returns them. */
export async function openTrustChain(raws, nowMs) {
  const chain = [];
  for (const raw of raws) chain.push(await openTrust(raw, nowMs, chain.at(-1)));
  return chain;
}
