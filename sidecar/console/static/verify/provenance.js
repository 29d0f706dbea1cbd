// What a decision was based on (audit/read/provenance_check.py).

import { digestOf, need } from "./bytes.js";
import { countInChain, epochEnvelope, openBeat, openEntry, readEpoch } from "./objects.js";
import { openTrust, parseTrust } from "./trust.js";

const needSame = (isSame, what) => need(isSame, "EG706", `The ${what} is not the one that the record names.`);
export const needFile = async (text, sha, what) => needSame(text == null || await digestOf(text) === sha, what);
const isNamed = (named, seq, sha256) => named.seq === seq && named.sha === sha256;

/** Returns the steps in their order. A step returns a sentence, or `{unchecked: sentence}`. */
export function provenanceSteps(record, grounds, given) {
  const chain = [given];
  let epoch;
  return {
    async trust(values) {
      const version = record.trust_v || given.body.version;
      for (const raw of grounds?.trust ?? []) {
        const [last, next] = [chain.at(-1), (await parseTrust(raw)).body.version];
        if (last.body.version < next && next <= version) chain.push(await openTrust(raw, record.ts, last));
      }
      values.chain = chain;
      const reached = chain.at(-1).body.version;
      if (reached !== version) return { unchecked: `The record needs trust document ${version}, not ${reached}.` };
      return `Trust document ${version} is ${chain[1] ? "a signed successor of " : ""}the given one.`;
    },
    async epoch(values) {
      if (!record.epoch || grounds?.epoch == null) return { unchecked: "The proof contains no epoch." };
      const envelope = epochEnvelope(grounds.epoch);
      const signed = await countInChain(chain, envelope, "epoch", record.ts);
      epoch = await readEpoch(envelope, given);
      needSame(isNamed(record.epoch, epoch.body.seq, epoch.sha256), "epoch");
      Object.assign(values, epoch, signed);
      return "Enough epoch keys have signed the epoch that the record names.";
    },
    async policy(values) {
      if (!epoch) return { unchecked: "The epoch is needed for this check." };
      let own = epoch.body;
      if (epoch.body.services) {
        const service = /^[^\n]*\/([^/]+)-[0-9a-f]{16}(-[^/]+)?$/.exec(record.inst)?.[1];
        const isKnown = grounds.services && service && [...service].length < 60;
        if (!isKnown) return { unchecked: "The file does not lead to the entry of the service." };
        own = { ...own, ...await openEntry(own.services.sha256, grounds.services, service) };
        values.service = service;
      }
      needSame(record.policy_sha === own.policy.sha256, "policy of the epoch");
      await needFile(grounds.routes, own.routes.sha256, "route table");
      values.sha256 = own.policy.sha256;
      values.files = grounds.policy && [grounds.policy, " ", grounds.routes];
      return "The record names the policy of this epoch.";
    },
    async beat(values) {
      if (!record.beat || grounds?.beat == null) return { unchecked: "The proof contains no beat." };
      const beat = await openBeat(grounds.beat, chain, record.ts);
      const { issuer, seq, epoch: mark, issued_at, ttl_ms } = beat.body;
      needSame(record.beat.issuer === issuer && isNamed(record.beat, seq, beat.sha256), "beat");
      needSame(!record.epoch || isNamed(record.epoch, mark.seq, mark.sha256), "epoch of the beat");
      Object.assign(values, beat, { wasValid: record.ts - issued_at < ttl_ms });
      return `A beat key has signed the beat that the record names. By the sidecar's clock, it ${
        values.wasValid ? "was still valid" : "had expired, so its validity is not confirmed"}.`;
    },
  };
}
