// Signed checkpoints, cosignatures and Merkle trees (core/log/). Sizes and indexes are BigInts.

import { digestOf, fromBase64, fromHex, limitSize, need, toHex } from "./bytes.js";
import { SPACE, strip } from "./json.js";
import { isSigned } from "./signatures.js";

const KEY_LINE = new RegExp(`^([^${SPACE}+]+)\\+([0-9a-f]{8})\\+(.{44})$`, "u");
const SIGNATURE_LINE = new RegExp(`^— ([^${SPACE}+]+) (.{8,})$`, "u");
const DECIMAL = /^(0|[1-9]\d{0,18})$/;

/** Returns the root that a path leads to (null if its length is wrong), and its steps (RFC 9162, 2.1.3.2). */
export async function climb(index, size, leaf, hashes) {
  const steps = [];
  let [node, last] = [leaf, size - 1n];
  for (const sibling of hashes) {
    if (index >= size || last <= 0n) return { root: null, steps };
    const isLeft = index % 2n === 1n || index === last;
    node = await digestOf([1], fromHex(isLeft ? sibling + node : node + sibling));
    steps.push(node);
    while (isLeft && index && index % 2n === 0n) [index, last] = [index / 2n, last / 2n];
    [index, last] = [index / 2n, last / 2n];
  }
  return { root: last === 0n && index === 0n ? node : null, steps };
}

function parseHash(line) {
  const hex = toHex(fromBase64(line));
  need(hex.length === 64, "EG608", "A hash does not have 32 bytes.");
  return hex;
}

/** Parses the text of a .tlog-proof. */
export function parsePath(text) {
  limitSize(text, 73728);
  const [, index, lines, note] =
    /^c2sp\.org\/tlog-proof@v1\n(?:extra [\0-\t\v-\x7f]*\n)?index (\d+)\n((?:[^\n]+\n){0,63})\n(.*)$/s.exec(text) ?? [];
  need(DECIMAL.test(index), "EG608", "The inclusion proof is malformed.");
  return { index: BigInt(index), hashes: lines.split("\n").slice(0, -1).map(parseHash), note };
}

/** Parses a signed checkpoint, but does not verify it. */
export function parseCheckpoint(note) {
  limitSize(note, 65536);
  const [, text, origin, size, root, rest] = /^(([^\n]+)\n(\d+)\n([^\n]+)\n)\n((?:[^\n]+\n){1,16})$/.exec(note) ?? [];
  const isValid = DECIMAL.test(size) && BigInt(size) < 2n ** 63n && !/[\0-\t\v-\x1f]/.test(note);
  need(isValid, "EG608", "The checkpoint is malformed.");
  return { text, origin, size: BigInt(size), root: parseHash(root), lines: rest.split("\n").slice(0, -1) };
}

function parseSignature(line) {
  const [, name, encoded] = SIGNATURE_LINE.exec(line) ?? [];
  const blob = fromBase64(encoded ?? "");
  need(blob.length > 4, "EG608", "A signature line is malformed.");
  return { name, id: toHex(blob.slice(0, 4)), blob: blob.slice(4) };
}

const noteKeyId = async (name, algorithm, key) => (await digestOf(`${name}\n`, [algorithm], fromHex(key))).slice(0, 8);

/** Parses NAME+ID+BASE64. The algorithm is 1 for a log and 4 for a witness. */
export async function parseKey(text, algorithm) {
  const [, name, id, encoded] = KEY_LINE.exec(strip(text)) ?? [];
  const bytes = fromBase64(encoded ?? "");
  const key = { name, id, public: toHex(bytes.slice(1)) };
  const isKey = bytes.length === 33 && bytes[0] === algorithm && id === (await noteKeyId(name, algorithm, key.public));
  need(isKey, "EG608", `This is not the public key of a ${algorithm === 1 ? "log" : "witness"} (NAME+ID+BASE64).`);
  return key;
}

export async function checkLogSignature({ text, lines }, key) {
  const own = lines.map(parseSignature).filter(({ name, id }) => name === key.name && id === key.id);
  for (const { blob } of own) need(await isSigned(key.public, text, blob), "EG601", "The log's signature is invalid.");
  need(own.length, "EG603", "The checkpoint has no signature of this key. Bring the key that has signed it.");
}

/** Returns the first cosignature of each of the `keys`, unless the key had expired. An invalid one is refused. */
export async function findCosignatures({ text, lines }, keys) {
  const found = new Map();
  for (const { name, id, blob } of lines.map(parseSignature)) {
    for (const key of keys) {
      if (id !== (await noteKeyId(name, 4, key.public))) continue;
      const seconds = BigInt(`0x${toHex(blob.slice(0, 8))}`);
      const message = `cosignature/v1\ntime ${seconds}\n${text}`;
      const isValid = seconds < 2n ** 63n && (await isSigned(key.public, message, blob.slice(8)));
      need(isValid, "EG601", `The cosignature of ${name} is invalid.`);
      if (!found.has(key.public)) found.set(key.public, { ...key, name, atMs: Number(seconds) * 1000 });
    }
  }
  return [...found.values()].filter((one) => one.not_after == null || one.atMs < one.not_after);
}
