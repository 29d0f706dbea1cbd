// Verifies a proof with the checks of `epochgate proof verify` (cli/proof.py), in the same order.

import { digestOf, fromHex, limitSize, need, toBase64 } from "./bytes.js";
import { BUNDLE, RECORD, load } from "./formats.js";
import { savedJson, savedText, strip } from "./json.js";
import { checkLogSignature, climb, findCosignatures, parseCheckpoint, parseKey, parsePath } from "./log.js";
import { needFile, provenanceSteps } from "./provenance.js";
import { whyNotVerifiable } from "./signatures.js";
import { openTrust, roleKeys } from "./trust.js";

const LOG_LINKS = ["record", "leaf", "tree", "checkpoint", "key", "witnesses"];
const GOVERNANCE_LINKS = ["beat", "epoch", "policy", "trust"];
const BUNDLE_MAX_BYTES = 1316032;
const NO_RECORD = { unchecked: "A .tlog-proof does not contain the record. Bring its line of the log." };

/** Returns the texts in a proof.json or .tlog-proof, not verified: `{record, proof, grounds}`. */
export function readProofFile(file) {
  const text = savedText(limitSize(file, 4 * BUNDLE_MAX_BYTES));
  return text.startsWith("c2sp.org/") ? { proof: text } : load(savedJson(file), BUNDLE, BUNDLE_MAX_BYTES);
}

async function readKeys(files, algorithm) {
  const keys = [];
  for (const file of files) {
    for (const line of strip(savedText(file)).split("\n").filter((one, at) => !at || strip(one))) {
      keys.push(await parseKey(line, algorithm));
    }
  }
  return keys;
}

function witnessPolicy(named, trust) {
  const keys = [...new Map(named.map((key) => [key.public, key])).values()];
  if (keys.length || !trust) return { keys, threshold: keys.length };
  return { keys: roleKeys(trust, "witness"), threshold: trust.body.roles.witness.threshold };
}

/**
 * `file` and `trust` are the text or bytes of files, and `logKeys` and `witnesses` are lists of them.
 * `record` (text or bytes) replaces the record of the file. `receipt` is the header's value.
 *
 * Returns `{result, problem, links, record, raw}`. The result is the command's: "verified", "failed",
 * "unverifiable" (a key is missing) or "unreadable"; `problem` is the link that has decided it. A link is
 * `{id, state, text, code, values}`, and its state is "verified", "unchecked", "failed" or "unreached".
 */
export async function verifyProof(file, { logKeys = [], witnesses = [], trust, receipt, record } = {}) {
  const links = new Map([...LOG_LINKS, ...GOVERNANCE_LINKS].map((id) => [id, { id, state: "unreached", values: {} }]));
  const answer = { result: "verified", problem: null };

  async function attempt(id, action, result) {
    const link = links.get(id);
    try {
      return await action(link.values);
    } catch (error) {
      const isUnknown = !result && error.code === "EG603";
      Object.assign(link, { state: isUnknown ? "unchecked" : "failed", text: error.message, code: error.code });
      if (!answer.problem) answer.result = result ?? (isUnknown ? "unverifiable" : "failed");
      answer.problem ??= link;
    }
  }
  const read = (id, action) => (answer.problem ? undefined : attempt(id, action, "unreadable"));
  async function check(id, action) {
    const said = await attempt(id, action);
    const state = said?.unchecked ? "unchecked" : "verified";
    if (said) Object.assign(links.get(id), { state, text: said.unchecked ?? said });
  }

  const obstacle = await whyNotVerifiable();
  if (obstacle) await attempt("record", () => need(false, "EG603", obstacle));
  const keys = await read("key", () => readKeys(logKeys, 1));
  const given = trust == null ? null : await read("trust", () => openTrust(savedJson(trust), Date.now()));
  const policy = await read("witnesses", async () => witnessPolicy(await readKeys(witnesses, 4), given));
  const bundle = await read("record", () => readProofFile(file));
  const path = await read("tree", () => parsePath(bundle.proof));
  const checkpoint = await read("checkpoint", () => parseCheckpoint(path.note));
  answer.raw = record ?? bundle?.record;
  if (answer.raw != null) answer.record = await read("record", () => load(answer.raw, RECORD, 60000));

  if (!answer.problem) await checkLog(check, answer, { keys, policy, path, checkpoint, receipt, bundle });
  const isDecision = answer.record?.type === "decision";
  if (isDecision && given) {
    for (const [id, step] of Object.entries(provenanceSteps(answer.record, bundle.grounds, given))) {
      if (!answer.problem) await check(id, step);
    }
  } else if (isDecision && !answer.problem) {
    for (const id of GOVERNANCE_LINKS) await check(id, () => ({ unchecked: "Bring the trust document of the fleet." }));
  }
  if (!answer.record && !answer.problem) await check("record", () => need(false, "EG603", NO_RECORD.unchecked));

  // What follows a broken link says nothing about this record.
  let isBroken = false;
  for (const link of LOG_LINKS.map((id) => links.get(id))) {
    if (link.state === "failed") isBroken = true;
    else if (isBroken && link !== answer.problem) Object.assign(link, { state: "unreached", text: undefined });
  }
  const isShown = (link) => isDecision || LOG_LINKS.includes(link.id) || link === answer.problem;
  return { ...answer, links: [...links.values()].filter(isShown) };
}

async function checkLog(check, { record, raw }, { keys, policy, path, checkpoint, receipt, bundle }) {
  const { origin, size } = checkpoint;
  const key = keys.findLast(({ name }) => name === origin);
  const leaf = record && (await digestOf([0], raw));
  await check("key", (values) => {
    Object.assign(values, { origin }, key);
    need(key, "EG603", `Bring the public key of the log ${origin}. It is in the file log.vkey.`);
    return "The given key has the name of this log.";
  });
  await check("checkpoint", async (values) => {
    Object.assign(values, { origin, size: `${size}`, root: checkpoint.root });
    if (!key) return { unchecked: "The key of the log is needed to check the signature." };
    await checkLogSignature(checkpoint, key);
    return "The key of the log has signed this size and root.";
  });
  await check("record", async (values) => {
    values.index = `${path.index}`;
    if (!record) return NO_RECORD;
    need(BigInt(record.seq) === path.index, "EG701", `The proof is not for record ${record.seq}.`);
    const hasOwnId = record.type !== "decision" || record.decision_id === `${record.boot}-${record.seq}`;
    need(hasOwnId, "EG701", "The decision ID does not match the boot ID and the index.");
    need([origin, origin.split("/").pop()].includes(record.inst), "EG701", "The record names another instance.");
    await needFile(bundle.grounds?.policy, record.policy_sha, "policy in the file");
    return "The record is canonical, and its number matches its position.";
  });
  await check("tree", async (values) => {
    if (!record) return NO_RECORD;
    Object.assign(values, await climb(path.index, size, leaf, path.hashes));
    need(values.root === checkpoint.root, "EG701", "The record and the hashes do not lead to the checkpoint's root.");
    return "The record and the hashes lead to the checkpoint's root.";
  });
  await check("witnesses", async (values) => {
    const { keys: listed, threshold } = policy;
    if (!listed.length) return { unchecked: "This needs a trust document that lists witnesses." };
    const cosigners = await findCosignatures(checkpoint, listed);
    Object.assign(values, { cosigners, threshold });
    need(cosigners.length >= threshold, "EG602", `Too few witnesses have cosigned; needed: ${threshold}.`);
    return "Enough witnesses have cosigned the checkpoint.";
  });
  await check("leaf", (values) => {
    if (!record) return NO_RECORD;
    Object.assign(values, { leaf, receipt: `${origin} ${path.index} ${toBase64(fromHex(leaf))}` });
    if (receipt == null) return "The leaf is the hash of the record.";
    need(!origin.includes(" ") && strip(receipt) === values.receipt, "EG706", "The receipt is for another record.");
    return "The leaf is the hash of the record, and the receipt names it.";
  });
}
