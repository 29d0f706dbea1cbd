"""Give the same inputs to `epochgate proof verify` and to the browser, and compare the answers."""

import json
from dataclasses import dataclass

from click.testing import CliRunner

from sidecar.cli.proof import proof
from sidecar.core.log import proof_bundle
from sidecar.runtime.host import saved_text
from tests.console.verify.damage import b64, compact

RESULTS = {0: "verified", 80: "failed", 81: "unverifiable", 65: "unreadable"}
MALFORMED = {"EG608", "EG609", "EG610"}  # which of them is found first does not matter
# Link -> the start of the line that the command prints if it has checked this.
CHECKED = {
    "record": "the record is canonical", "leaf": "the record is number",
    "tree": "the record is number", "checkpoint": "the checkpoint of", "key": "the checkpoint of",
    "witnesses": "the checkpoint is cosigned", "beat": "beat ", "epoch": "epoch ",
    "policy": "the policy", "trust": "trust document",
}  # fmt: skip
_VERIFY = """async (text) => {
  const answers = [];
  for (const { file, key, trust, witnesses, receipt, record } of JSON.parse(text)) {
    const { result, problem, links } = await verifyProof(fromBase64(file), {
      logKeys: key === null ? [] : [fromBase64(key)],
      trust: trust === null ? null : fromBase64(trust), witnesses, receipt, record,
    });
    answers.push({
      result, link: problem?.id ?? null, code: problem?.code ?? null, text: problem?.text ?? null,
      states: Object.fromEntries(links.map((link) => [link.id, link.state])),
      wasValid: links.find((link) => link.id === "beat")?.values.wasValid ?? false,
    });
  }
  return JSON.stringify(answers);
}"""


@dataclass(frozen=True)
class Case:
    """The inputs of one verification.

    Attributes:
        at: The links at which the proof may be refused, and "-" if it may be valid.
        record: The record for a .tlog-proof. The command gets both as one proof.json.
    """

    name: str
    at: str
    file: bytes
    key: bytes | None
    trust: bytes | None = None
    witnesses: tuple = ()
    receipt: str | None = None
    record: str | None = None


def _as_bundle(case):
    if case.record is None:
        return case.file
    try:
        text = saved_text.decode(case.file)
    except UnicodeDecodeError:
        return case.file
    return compact({"_type": proof_bundle.TYPE, "record": case.record, "proof": text})


def run_command(case, folder):
    arguments = ["verify", "-o", "json", *(f"--witness={key}" for key in case.witnesses)]
    if case.receipt is not None:
        arguments.append(f"--receipt={case.receipt}")
    for option, raw in (
        ("", _as_bundle(case)),
        ("--key-file=", case.key),
        ("--trust=", case.trust),
    ):
        if raw is not None:
            path = folder / f"input{len(option)}"
            path.write_bytes(raw)
            arguments.append(f"{option}{path}")
    done = CliRunner().invoke(proof, arguments, catch_exceptions=False)
    result = RESULTS[done.exit_code]
    return {"result": result, "wrong": done.stderr} | json.loads(done.stdout or "{}")


def run_browser(page, cases):
    encoded = json.dumps([vars(case) for case in cases], default=b64)
    return json.loads(page.evaluate(_VERIFY, encoded))


def _difference(case, command, browser):
    if browser["result"] != command["result"]:
        return "the results differ"
    if (browser["link"] or "-") not in case.at.split():
        return f"expected at: {case.at}"
    if command["result"] == "verified":
        for link, start in CHECKED.items():
            is_checked = any(line.startswith(start) for line in command["checked"])
            if is_checked != (browser["states"].get(link) == "verified"):
                return f"only one has checked the link {link}"
        if browser["wasValid"] != any("the beat was valid" in line for line in command["checked"]):
            return "only one calls the beat valid"
    elif browser["states"][browser["link"]] == "verified" or not browser["code"]:
        return "the link does not show a refusal"
    elif command["result"] != "unreadable":
        codes = {browser["code"], command["wrong"][:5]}
        if len(codes) > 1 and not codes <= MALFORMED:
            return "the reasons differ"
    return None


def compare(page, cases, folder):
    """Fail unless browser and command agree on each case. Return the browser's answers."""
    answers, problems = run_browser(page, cases), []
    for case, browser in zip(cases, answers, strict=True):
        command = run_command(case, folder)
        if problem := _difference(case, command, browser):
            said = f"{browser['result']} at {browser['link']}: {browser['code']} {browser['text']}"
            wrong = f"{command['result']}: {command['wrong']}"
            problems.append(f"{case.name}: {problem}\n  command: {wrong}\n  browser: {said}")
    assert not problems, f"{len(problems)} of {len(cases)}:\n" + "\n".join(problems[:20])
    print(f"compared {len(cases)} proofs")  # noqa: T201, shown with -s
    return answers
