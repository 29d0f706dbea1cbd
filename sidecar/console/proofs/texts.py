"""The tables of texts that the page gets from the server, and that the offline viewer contains."""

from sidecar.core.reason import Reason

_EXAMPLE = "7c5c667cb5e44bc4-222"

# Regular expressions of JavaScript for files that the page cannot use. The first match counts.
_OTHER_KINDS = (
    (r"^$", "is empty."),
    (
        r"urn:epochgate:key:|PRIVATE KEY-----",
        "is a private key. Keep it secret: a proof is verified with public keys only.",
    ),
    (r"^%PDF-|\x00", "is not a text file. If it is an archive, unpack it."),
    (r"^<", "is a web page. Download the raw file instead."),
    (r"^\{\\rtf", "is a rich text document. Save it as plain text."),
    (r"^```", "is a Markdown code sample. Remove the lines with ``` at its start and end."),
    (r"^version https://git-lfs", "is a Git LFS pointer. To fetch the content, run: git lfs pull"),
    (r"-----BEGIN CERTIFICATE", "is a TLS certificate. The key of a log is in its file log.vkey."),
    (r"vnd\.in-toto\+json", "is an epoch. A proof already contains the epoch of its decision."),
    (
        r"urn:epochgate:trust:",
        "is an export without signatures. Use the trust document that was exported.",
    ),
    (
        r'^\{.*"prev":.*\n\{',
        "contains several audit records. Create the proof of one with: epochgate proof get",
    ),
    (r"^\S+\n\d+\n\S{44}\n\n", "is a checkpoint. Create a proof with: epochgate proof get"),
    (r"(^|\n)kind:|urn:epochgate:", "is a policy or a configuration, not a proof."),
    (
        r"^[0-9a-fA-F]{16}-\d+$",
        "is a decision ID, not a proof. Create its proof with: epochgate proof get",
    ),
    (
        r"^\S{1,59}$",
        f"is not a decision ID such as {_EXAMPLE}. Clients find the ID in the response header "
        "x-epochgate-decision-id.",
    ),
    (r"^", "is not a proof, the public key of a log, a trust document, a record or a receipt."),
)

TEXTS = {
    "reasons": {reason.code: reason.title for reason in Reason},
    "other_kinds": _OTHER_KINDS,
}
