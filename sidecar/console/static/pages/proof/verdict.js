// Chooses the keys for a proof, has it verified, and words the result.

import { orNull } from "../../verify/bytes.js";
import { readProofFile, verifyProof } from "../../verify/proof.js";
import { rememberedAmong } from "../../verify/remembered.js";

const FAILURES = {
  record: "The proof is damaged.",
  leaf: "The receipt is for another record.",
  tree: "This record is not the one in the checkpoint.",
  witnesses: "The witnesses do not confirm the checkpoint.",
  trust: "The trust document does not verify.",
};
const UNREACHED = { state: "unreached", values: {} };
const MISSING = { key: "key of the log", record: "record" };

/** Extends the answer of `verifyProof`. `served` is the server's answer, if the proof is from there. */
export async function judge(proof, { files = [], served, isChanged }) {
  const all = (kind) => files.filter((file) => file.kind === kind);
  const bundle = orNull(() => readProofFile(proof));
  let record = bundle?.record ?? all("record")[0]?.text;
  const at = isChanged && record.lastIndexOf(',"type":"') - 4; // the seconds of the time
  if (at) record = record.slice(0, at) + (record[at] ^ 1) + record.slice(at + 1);

  const needed = orNull(() => JSON.parse(record).trust_v) ?? Infinity;
  const documents = all("trust").sort((a, b) => a.version - b.version);
  const trustFile = documents.findLast(({ version }) => version <= needed) ?? documents[0];
  const ownTrust = trustFile?.bytes ?? (await rememberedAmong([...bundle?.grounds?.trust ?? [], served?.trust]));
  const trust = ownTrust ?? served?.trust;
  const logKeys = [served?.log_key, ...all("key").map(({ bytes }) => bytes)].filter(Boolean); // the last one counts
  const answer = await verifyProof(proof, { logKeys, trust, record, receipt: all("receipt")[0]?.text });

  const links = Object.fromEntries(answer.links.map((link) => [link.id, link]));
  const keyFile = all("key").findLast(({ keys }) => keys.some(({ name }) => name === links.key.values.origin));
  for (const [id, isOwn] of Object.entries({ key: keyFile, witnesses: ownTrust, trust: ownTrust })) {
    const text = `The keys come from this server. Add your own copy of ${id === "key" ? "log.vkey" : "trust.json"}.`;
    if (!isOwn && links[id]?.state === "verified") Object.assign(links[id], { state: "reported", text });
  }
  // A forger signs with unknown keys, so these must not look like a missing file.
  const { problem } = answer;
  if (problem?.code === "EG603" && !(problem.id in MISSING) && links.trust?.state !== "unchecked") {
    problem.state = "failed";
    problem.text += " Either the proof is forged, or the given keys are not those of its time.";
    if (problem.id === "checkpoint") for (const id of ["key", "witnesses"]) links[id] = { id, ...UNREACHED };
  }
  if (served && answer.record && answer.record.decision_id !== served.decision) {
    Object.assign(links.record, { state: "failed", text: "The server has sent the proof of another decision." });
  }
  const broken = [problem, ...answer.links].find((link) => link?.state === "failed");
  return { ...answer, links, broken, at, keyFile, trustFile, trust, verdict: sentence(answer, links, broken) };
}

function sentence({ record, problem }, { key, epoch, trust }, broken) {
  if (broken) return FAILURES[broken.id] ?? `The ${broken.id} does not verify.`;
  if (problem) return `Add the ${MISSING[problem.id] ?? "matching trust document"} to verify this proof.`;
  const permit = record.reason ? "request, let through and only observed," : "permit";
  const subject = `This ${{ permit, deny: "denial" }[record.decision] ?? "record"}`;
  if (key.state !== "verified") return `${subject} verifies with the key that this server reports.`;
  const isGoverned = epoch?.state === "verified" && trust.state === "verified";
  return `${subject} is in the log unchanged${isGoverned ? ", and is based on a signed epoch" : ""}.`;
}
