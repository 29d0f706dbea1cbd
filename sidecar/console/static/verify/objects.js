// Epochs, beats, halts, reports and blobs (core/objects/). Each `open` function takes text or bytes and
// returns `{body, sha256, role, signers, threshold}`, or throws a Refusal. None of them checks the age.

import { digestOf, need, toBytes } from "./bytes.js";
import { BEAT, EPOCH, INDEX, ORDER, PART, REPORT, load } from "./formats.js";
import { encodeJson } from "./json.js";
import { keyIdOf, parseEnvelope, signersOf } from "./signatures.js";
import { countSigners } from "./trust.js";

const ownType = (name) => `application/vnd.epochgate.${name}.v1+json`;
const needFleet = (body, domain) => need(body.domain === domain, "EG609", `It is for the fleet ${body.domain}.`);

export const epochEnvelope = (raw) => parseEnvelope(raw, "application/vnd.in-toto+json", 65536);

/** Tries the documents of a chain from the newest, and throws the error of the newest. */
export async function countInChain(chain, envelope, role, atMs) {
  let failure;
  for (const trust of [...chain].reverse()) {
    try {
      return await countSigners(trust, envelope, [role], atMs, { single: role === "beat" });
    } catch (error) {
      failure ??= error;
    }
  }
  throw failure;
}

export async function readEpoch({ payload }, trust) {
  const { subject, predicate: body } = load(payload, EPOCH, 65536);
  const expected = ["policy", "routes"].map((name) => ({ name, digest: { sha256: body[name].sha256 } }));
  need(encodeJson(subject) === encodeJson(expected), "EG609", "The subjects are not the epoch's policy and routes.");
  need((body.seq === 1) === (body.prev_sha256 === null), "EG804", "Only epoch 1 has no predecessor.");
  needFleet(body, trust.body.domain);
  return { body, sha256: await digestOf(payload) };
}

/** Verifies an epoch as a new sidecar does. Without signers, the trust document names it as its floor. */
export async function openEpoch(raw, trust, atMs) {
  const envelope = epochEnvelope(raw);
  const { body, sha256 } = await readEpoch(envelope, trust);
  const { version, floors: { epoch: floor } } = trust.body;
  const isKnown = body.trust.version === version ? body.trust.sha256 === trust.sha256 : body.trust.version < version;
  need(isKnown, "EG607", "The epoch needs another trust document.");
  const signed = await countInChain([trust], envelope, "epoch", atMs).catch((error) => {
    if (floor?.sha256 !== sha256) throw error;
    return { signers: [] };
  });
  const isRecent = !floor || body.seq > floor.seq || (body.seq === floor.seq && sha256 === floor.sha256);
  need(isRecent, "EG802", "The trust document requires a later epoch.");
  return { body, sha256, ...signed };
}

/** Verifies the epoch before a verified one by its digest. Its signers are listed if the chain confirms them. */
export async function openEarlierEpoch(raw, later, chain) {
  const envelope = epochEnvelope(raw);
  const { body, sha256 } = await readEpoch(envelope, chain[0]);
  need(sha256 === later.body.prev_sha256 && body.seq === later.body.seq - 1, "EG804", "The next epoch names another.");
  const signed = await countInChain(chain, envelope, "epoch", body.issued_at).catch(() => null);
  return { body, sha256, signers: [], ...signed };
}

/** Verifies a beat under any document of `chain`. Pass `[trust]` for a current beat. */
export async function openBeat(raw, chain, atMs) {
  const envelope = parseEnvelope(raw, ownType("beat"), 16384);
  const signed = await countInChain(chain, envelope, "beat", atMs);
  const body = load(envelope.payload, BEAT, 16384);
  need(signed.signers.includes(body.issuer), "EG601", "The issuer that the beat names has not signed it.");
  needFleet(body, chain[0].body.domain);
  return { body, sha256: await digestOf(envelope.payload), ...signed };
}

/** Verifies a halt or a clear. Former keys count if `trust` is the end of a chain. */
export async function openOrder(raw, trust, nowMs) {
  const envelope = parseEnvelope(raw, ownType("halt"), 65536);
  const body = load(envelope.payload, ORDER, 65536);
  if (!body.compaction) load(envelope.payload, ORDER, 4096);
  const roles = body.action === "halt" ? ["halt", "epoch", "root"] : ["resume"];
  const signed = await countSigners(trust, envelope, roles, Math.min(body.issued_at, nowMs), { former: trust.former });
  needFleet(body, trust.body.domain);
  const names = [body.clears, body.compaction].filter(Boolean).length;
  need(names === (body.action === "clear" ? 1 : 0), "EG609", "A clear, and only a clear, names a halt.");
  need(!body.transient || (body.action === "halt" && body.scope.kind === "drill"), "EG609", "Only a drill is transient.");
  return { body, sha256: await digestOf(envelope.payload), ...signed };
}

/** Returns the number of a set of orders, which continues from that of its compaction. */
export function countOrders(orders) {
  const base = orders.find(({ body }) => body?.compaction)?.body.compaction.base ?? 0;
  return base + new Set(orders.map(({ sha256 }) => sha256)).size;
}

/** Returns the number and digest of verified orders, as the field `halts` of a beat has them. */
export async function orderSet(orders) {
  const digests = [...new Set(orders.map(({ sha256 }) => sha256))].sort();
  return { seq: countOrders(orders), sha256: await digestOf(encodeJson(digests)) };
}

/** Verifies a report with the key in it. Anybody can make such a key. */
export async function openReport(raw, domain) {
  const envelope = parseEnvelope(raw, ownType("report"), 8192);
  const body = load(envelope.payload, REPORT, 8192);
  needFleet(body, domain);
  const id = await keyIdOf(body.public);
  need(body.instance.endsWith(`-${id.slice(0, 16)}`), "EG603", "The key does not match the name of the instance.");
  const signers = await signersOf(envelope, new Map([[id, body.public]]));
  need(signers.length, "EG601", "The key in the report has not signed it.");
  return { body, sha256: await digestOf(envelope.payload), signers };
}

/** Returns the bytes of a blob if they match a reference in a verified epoch, such as `body.policy`. */
export async function openBlob(raw, { sha256, size }) {
  const bytes = toBytes(raw);
  const isSame = (await digestOf(bytes)) === sha256 && bytes.length === (size ?? bytes.length);
  need(isSame, "EG202", "The content does not match the digest and size in the epoch.");
  return bytes;
}

const letterOf = async (service) => (await digestOf(service))[0];

/** Returns the entry of a service, or undefined, from the index and the parts among `blobs`. */
export async function openEntry(indexSha256, blobs, service) {
  const byDigest = new Map();
  for (const blob of blobs) byDigest.set(await digestOf(blob), blob);
  const read = (sha256, shape, maxBytes) => {
    need(byDigest.has(sha256), "EG706", "The service index is not the one that the epoch names.");
    return load(byDigest.get(sha256), shape, maxBytes);
  };
  const letter = await letterOf(service);
  const sha256 = read(indexSha256, INDEX, 2048).parts[letter];
  const entries = new Map(sha256 && Object.entries(read(sha256, PART, 2 ** 20).services));
  for (const [name, entry] of entries) {
    need(letter === (await letterOf(name)) && Object.keys(entry).length, "EG609", `The entry of ${name} is invalid.`);
  }
  return entries.get(service);
}
