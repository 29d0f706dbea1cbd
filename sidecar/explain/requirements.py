"""The requirements of EG-PROTOCOL-001, sections 1 to 11, and how Epochgate meets each of them.

The sentence that closes a section of the document is a requirement too.
"""

from dataclasses import dataclass

SECTIONS = {
    1: "Governance Synchronization Principle",
    2: "Synchronization Protocol Coordination Requirements",
    3: "Deterministic Synchronization Validation",
    4: "Fail-Closed Synchronization Enforcement",
    5: "Cryptographic Synchronization Verification",
    6: "Immutable Runtime Continuity",
    7: "Distributed Runtime Synchronization",
    8: "Synchronization Traceability Requirements",
    9: "Governance Synchronization Lifecycle Flow",
    10: "Deployment Contexts",
    11: "Public Governance Infrastructure",
}


@dataclass(frozen=True, slots=True)
class Item:
    """One requirement.

    Attributes:
        id: Section and position in it, such as `4.6`.
        words: Text of the document.
        mechanism: How Epochgate meets the requirement.
        codes: Reason codes of a denial if it is not met.
        missing: What is not implemented; empty if everything is.
        needs: What its checks need beyond a sidecar, for the row of checks that did not run.
    """

    id: str
    words: str
    mechanism: str
    codes: str = ""
    missing: str = ""
    needs: str = ""

    @property
    def section(self) -> int:
        """Number of the section."""
        return int(self.id.partition(".")[0])


_CONSOLE = "the console of the test deployment: run epochgate conformance --only 11"

# fmt: off
ITEMS: tuple[Item, ...] = (
    Item("1.1", "synchronization continuity validation",
         "a lease expires unless the sidecar receives new beats", "EG101-EG110"),
    Item("1.2", "orchestration coordination consistency",
         "the signed epoch contains the digests of the policy and the route table", "EG202 EG301"),
    Item("1.3", "cryptographic synchronization verification",
         "each time a sidecar reads the peers, it verifies the signatures of all objects", "EG601"),
    Item("1.4", "immutable governance continuity",
         "each epoch contains the digest of the previous one, and the governance log records all "
         "epochs, halts and trust documents", "EG804"),
    Item("1.5", "distributed telemetry synchronization",
         "the beats of the authority acknowledge the signed reports of the sidecars",
         "EG501 EG503"),
    Item("1.6", "fail-closed runtime protections",
         "the gate is closed after the start, and a sidecar without a lease denies requests",
         "EG905 EG101"),
    Item("1.7", "any unverifiable condition shall trigger deterministic containment",
         "the validations depend only on the verified state and the time, so the same fault always"
         " has the same result", "all"),

    Item("2.1", "synchronization propagation",
         "a quorum of peers stores each signed object, and the sidecars are notified and read all "
         "peers", "EG801"),
    Item("2.2", "runtime telemetry continuity",
         "each report of a sidecar is signed and numbered, and contains the digest of the previous"
         " report", "EG502"),
    Item("2.3", "governance routing coordination",
         "the signed epoch contains the digest of the route table", "EG301"),
    Item("2.4", "distributed execution consistency",
         "a sidecar gets a lease only if a quorum of peers agrees on one epoch", "EG801 EG805"),
    Item("2.5", "immutable audit continuity",
         "the audit records form a hash chain and a Merkle tree, and signed checkpoints contain "
         "the root of the tree", "EG701 EG704 EG705"),
    Item("2.6", "cross-region synchronization integrity",
         "an epoch lists the regions in which it is valid", "EG304"),
    Item("2.7", "coordination shall remain synchronized across all runtime systems",
         "each sidecar enforces a new epoch as soon as it has read the epoch from a quorum of "
         "peers", "EG206"),

    Item("3.1", "runtime synchronization continuity",
         "validation 1 checks that the lease is valid and based on a fresh beat", "EG101-EG110"),
    Item("3.2", "governance policy coordination",
         "validation 2 checks that the policy has the digest that the epoch contains",
         "EG201-EG206"),
    Item("3.3", "execution routing consistency",
         "validation 3 checks that the epoch permits the route table, the upstream, the service "
         "and the region", "EG301-EG306"),
    Item("3.4", "runtime integrity verification",
         "validation 4 checks that code, configuration, models and stored state are unchanged",
         "EG401-EG406"),
    Item("3.5", "telemetry synchronization continuity",
         "validation 5 checks that the peers accept the reports of the sidecar, and that beats "
         "acknowledge them", "EG501-EG504"),
    Item("3.6", "cryptographic synchronization validation",
         "validation 6 checks that all signatures are valid, and that enough keys have signed",
         "EG601-EG611"),
    Item("3.7", "immutable audit synchronization",
         "validation 7 checks that decisions can be recorded, and that the audit log is intact",
         "EG701-EG703"),
    Item("3.8", "distributed runtime consistency",
         "validation 8 checks that a quorum of peers agrees on one epoch, and that no signed "
         "objects contradict each other", "EG801-EG808"),
    Item("3.9", "validation failures shall trigger fail-closed protections",
         "a sidecar gets no new lease while a validation fails", "all"),

    Item("4.1", "synchronization interruption",
         "without new beats, the lease expires within the ttl", "EG102 EG103 EG801"),
    Item("4.2", "runtime telemetry inconsistency",
         "if the epoch demands acknowledged reports, a sidecar loses its lease when beats "
         "acknowledge no report, only outdated ones, or a false one", "EG501 EG502 EG504"),
    Item("4.3", "orchestration routing mismatch",
         "a sidecar gets no lease if its route table, region or upstream differs from those in the"
         " epoch", "EG301-EG306"),
    Item("4.4", "cryptographic verification interruption",
         "a sidecar gets no lease if signatures are invalid, or if too few keys have signed",
         "EG601-EG607"),
    Item("4.5", "immutable audit discontinuity",
         "the sidecar denies requests if the disk is full, or if the audit log was changed",
         "EG701 EG702"),
    Item("4.6", "distributed coordination failure",
         "a sidecar gets no lease without a quorum of peers", "EG801"),
    Item("4.7", "runtime state divergence",
         "a sidecar loses its lease if its code, models or stored state were changed, or if too "
         "many sidecars use a different epoch", "EG401-EG405 EG807"),
    Item("4.8", "unverifiable synchronization transitions",
         "a sidecar refuses old, repeated and contradictory objects, objects of the wrong type, "
         "and epochs that do not follow the current one", "EG609 EG802-EG804 EG808"),
    Item("4.9", "execution must default to containment during runtime uncertainty",
         "no setting opens a closed gate, and no request is forwarded without a decision", "all"),

    Item("5.1", "signed synchronization events",
         "trust documents, epochs, beats, halts and reports are signed, and sidecars ignore "
         "objects without a valid signature", "EG601"),
    Item("5.2", "runtime integrity verification",
         "the signed epoch contains the digests of the approved code and models", "EG401-EG403"),
    Item("5.3", "immutable proof continuity",
         "each checkpoint extends the previous one, and peers and witnesses remember the size of "
         "the log", "EG701 EG706 EG707"),
    Item("5.4", "distributed trust synchronization",
         "the old and the new root keys sign each new trust document, and beats name the current "
         "version", "EG602 EG605 EG607"),
    Item("5.5", "governance evidence propagation",
         "epochgate proof exports a record with its proof and the signed objects on which it is "
         "based, and epochgate evidence exports contradictory objects"),
    Item("5.6", "audit authenticity validation",
         "the sidecar signs each checkpoint with its own key, and witnesses cosign the checkpoint",
         "EG701 EG706"),
    Item("5.7", "verification shall remain continuous during synchronization propagation",
         "each time a sidecar reads the peers, it verifies all signatures, and checks that beats "
         "acknowledge its reports", "EG108 EG611"),

    Item("6.1", "tamper-evident synchronization records",
         "each audit record is in a hash chain and in a Merkle tree, so changes can be detected",
         "EG701"),
    Item("6.2", "immutable governance continuity",
         "each epoch contains the digest of the previous one, and the governance log records all "
         "epochs, halts and trust documents", "EG804"),
    Item("6.3", "distributed runtime replication",
         "all peers store all signed objects, an authority restores lost ones, and sinks copy the "
         "audit log", "EG801"),
    Item("6.4", "telemetry continuity synchronization",
         "each report contains the digest of the previous one, and a sidecar notices beats that "
         "acknowledge an outdated report", "EG502"),
    Item("6.5", "audit persistence continuity",
         "the record of a permit is written before the request is forwarded, and the sidecar "
         "denies requests if records are not flushed to the disk in time", "EG702 EG703"),
    Item("6.6", "governance evidence traceability",
         "the record of a decision names the rule, policy, epoch, beat and trust document, and "
         "epochgate proof verify checks them"),
    Item("6.7", "continuity shall remain immutable and verifiable across distributed systems",
         "epochgate audit verify checks the hash chain and the checkpoints without network access",
         "EG701"),

    Item("7.1", "synchronization continuity propagation",
         "an object is in force when a quorum of peers stores it; every sidecar is notified, and "
         "also reads the peers regularly", "EG801"),
    Item("7.2", "runtime telemetry synchronization",
         "each beat contains the root of a Merkle tree of the reports of all sidecars", "EG501"),
    Item("7.3", "distributed execution consistency",
         "a lease is valid for one epoch, and ends if too many sidecars use a different epoch",
         "EG805 EG807"),
    Item("7.4", "cryptographic synchronization continuity",
         "each beat contains the version and the digest of the trust document", "EG607"),
    Item("7.5", "immutable audit persistence",
         "the sidecar flushes records to the disk before it signs a checkpoint that covers them",
         "EG702 EG703 EG705"),
    Item("7.6", "runtime governance integrity",
         "if two different signed objects have the same number, the sidecar denies all requests "
         "and stores both as evidence", "EG803 EG808"),
    Item("7.7", "desynchronization shall trigger deterministic containment",
         "all sidecars report the same reasons for the same fault", "all"),

    Item("8.1", "synchronization lifecycle records",
         "the audit log records each change of state, and the steps that lead to a lease"),
    Item("8.2", "governance synchronization telemetry",
         "sidecars publish signed reports and export metrics", "EG501"),
    Item("8.3", "orchestration routing references",
         "the record of each decision names the route and the upstream", "EG302"),
    Item("8.4", "cryptographic proof references",
         "each response contains the ID of its audit record, and epochgate proof exports the "
         "record with its proof"),
    Item("8.5", "immutable audit records",
         "signed checkpoints cover all audit records, and the log can be verified offline and "
         "exported as tiles", "EG701"),
    Item("8.6", "distributed coordination metadata",
         "if peers disagree, the sidecar records the result of each peer", "EG801"),
    Item("8.7", "execution continuity records",
         "each permit has exactly one outcome, records contain the trace ID and the parent "
         "decision, and a request with a denied parent is denied", "EG207"),
    Item("8.8", "traceability shall remain continuously available",
         "the status port, the metrics and the audit log are available even while requests are "
         "denied"),

    Item("9.1", "runtime synchronization initialization",
         "step 1: check the trust document, the stored state and the audit log",
         "EG905 EG405 EG701"),
    Item("9.2", "synchronization validation",
         "step 2: read beats for the same epoch from a quorum of peers", "EG101 EG801"),
    Item("9.3", "governance coordination inspection",
         "step 3: check that the epoch follows the previous one and applies to this sidecar, and "
         "load policy and routes", "EG804 EG202"),
    Item("9.4", "runtime integrity verification",
         "step 4: compare code and models with the digests in the epoch", "EG401-EG403"),
    Item("9.5", "cryptographic validation inspection",
         "step 5: check that enough keys have signed, and that the beats are fresh",
         "EG602 EG108 EG611"),
    Item("9.6", "telemetry synchronization validation",
         "step 6: check that beats acknowledge the reports of the sidecar", "EG501 EG503"),
    Item("9.7", "fail-closed enforcement evaluation",
         "step 7: check that there is no other reason to keep the gate closed", "all"),
    Item("9.8", "runtime coordination approval",
         "step 8: store the state, then open the gate", "EG406"),
    Item("9.9", "immutable synchronization persistence",
         "step 9: record these steps and flush the audit log", "EG702 EG703"),
    Item("9.10", "audit continuity verification",
         "step 10: check that the audit log has no gap", "EG701 EG704 EG705"),

    Item("10.1", "sovereign AI infrastructure",
         "the profile sovereign requires freshness by nonce, 4 of 5 peers, and two witnesses",
         "EG108 EG205 EG705 EG801"),
    Item("10.2", "multi-region runtime coordination",
         "the profile multi-region requires a quorum in each region, and freshness by nonce and "
         "clock", "EG205 EG304 EG801"),
    Item("10.3", "financial governance enforcement",
         "with the profile financial, a lease lasts at most 2 s, 4 of 5 peers must agree, and each "
         "record is on the disk before the response begins", "EG102 EG205 EG704 EG801"),
    Item("10.4", "healthcare runtime protection",
         "the profile healthcare lets running requests continue for at most 5 s, and omits paths "
         "from the audit log", "EG102 EG205"),
    Item("10.5", "enterprise AI governance",
         "the profile enterprise requires 2 of 3 peers and synchronized clocks, and lets running "
         "requests continue for up to 30 s", "EG102 EG205"),
    Item("10.6", "regulated multi-agent systems",
         "the profile multi-agent requires a parent decision for each request, and cuts running "
         "requests when the lease expires", "EG205 EG207"),
    Item("10.7", "kubernetes runtime coordination",
         "the profile kubernetes lets running requests continue for up to 20 s, within the "
         "termination grace period of a pod", "EG102 EG205"),
    Item("10.8", "distributed runtime synchronization",
         "the profile distributed requires freshness by nonce, and 3 of 5 peers",
         "EG108 EG205 EG801"),

    Item("11.1", "public governance console",
         "the console shows epochs, policies, keys and halts, and the browser verifies their "
         "signatures", needs=_CONSOLE),
    Item("11.2", "runtime governance demo",
         "epochgate demo --stay serves a page whose buttons cause faults in a real fleet",
         needs=_CONSOLE),
    Item("11.3", "public governance proof viewer",
         "the console serves the proof of a decision, and the browser verifies each of its links",
         needs=_CONSOLE),
    Item("11.4", "infrastructure health dashboard",
         "the console shows the signed reports of all sidecars, with reasons and advice",
         needs=_CONSOLE),
    Item("11.5", "execution lineage explorer",
         "the console searches the audit logs of all sidecars, and shows related decisions as a "
         "tree", needs=_CONSOLE),
)
# fmt: on

BY_ID = {item.id: item for item in ITEMS}
