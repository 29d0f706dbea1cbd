// Finds out what a visitor has dropped, chosen or pasted. Messages never quote it: it could be a secret.

import { digestOf, orNull } from "../../verify/bytes.js";
import { savedJson, savedText, strip } from "../../verify/json.js";
import { parseKey } from "../../verify/log.js";
import { openTrust } from "../../verify/trust.js";

const MAX_BYTES = 5264128; // as in cli/proof.py

async function recognize(bytes, otherKinds = []) {
  const text = strip(orNull(() => savedText(bytes)) ?? "\0");
  if (orNull(() => JSON.parse(text).prev)) return { kind: "record", text: savedJson(bytes) };
  if (/^c2sp\.org\/tlog-proof|^\{.*"urn:epochgate:proof:/s.test(text)) return { kind: "proof", text };
  if (/^\{.*"application\/vnd\.epochgate\.trust/s.test(text)) {
    const { body, sha256 } = await openTrust(savedJson(bytes), Date.now());
    return { kind: "trust", version: body.version, sha256 };
  }
  if (/^[^\s+]+\+[0-9a-f]{8}\+/.test(text)) {
    return { kind: "key", keys: await Promise.all(text.split("\n").filter(strip).map((line) => parseKey(line, 1))) };
  }
  if (/^\S+ \d+ \S{43}=$/.test(text)) return { kind: "receipt", text };
  return { problem: otherKinds.find(([form]) => new RegExp(form).test(text))?.[1] ?? "is not a proof." };
}

/** Returns `{name, kind, bytes, sha256, ...}` for a `File`, or `{name, problem}`. */
export async function readFile(file, otherKinds) {
  const { name, size } = file;
  if (size > MAX_BYTES) return { name, problem: "is too large. A proof has at most 5.3 MB." };
  const bytes = await file.arrayBuffer().catch(() => null);
  if (!bytes) return { name, problem: "cannot be read. If it is a folder, choose the files in it." };
  const found = await recognize(bytes, otherKinds).catch((error) => ({ problem: `is not valid. ${error.message}` }));
  return { name, bytes, sha256: await digestOf(bytes), ...found };
}
