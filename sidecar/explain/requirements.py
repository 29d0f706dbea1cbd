"""The requirements of EG-PROTOCOL-001, sections 1 to 11, and how Epochgate meets each of them.

They are in `requirements.yaml`. The sentence that closes a section of the document is a requirement
too.
"""

from dataclasses import dataclass

from sidecar.explain.data_files import FOLDER, load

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


ITEMS = tuple(Item(**entry) for entry in load(FOLDER / "requirements.yaml"))
BY_ID = {item.id: item for item in ITEMS}
