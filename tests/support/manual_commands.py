"""Which test runs which command of a task page.

tests/campaigns/walkthroughs/test_examples.py runs all commands that need only the fleet of
`epochgate init`. The tables here name a test for each of the others.
"""

import re
from pathlib import Path

from tests.support import manual
from tests.support.paths import ROOT

# These need an installation, a cluster, systemd or Docker.
NEEDS_MORE = re.compile(
    r"(^|[|;&] +)(sudo|pip|pipx|uv|python3 -m venv|make|helm|docker|systemctl|kubectl|kind"
    r"|minikube|epochgate (cluster|inject|check .*--cluster|.*\.svc:\d+))(\s|$)"
)
# In a sentence, these words name a command, and leave out the arguments that it needs.
_NAME = re.compile(r"(helm|kubectl|pipx|uv|kind|minikube)( [a-z][a-z-]*)*")

CAMPAIGNS = ROOT / "tests/campaigns"
_IMAGE = "image/conftest.py"
_PUSH = "image/test_registry.py"
_PODS = "kubernetes/end_to_end/test_gated_pods.py"
_MANIFESTS = "kubernetes/test_manifests.py"
_PLATFORMS = "walkthroughs/test_platforms.py"
_WHEEL = "walkthroughs/test_wheel.py"

# Page -> the test that runs its blocks from the first to the last, in place of test_examples.py.
WHOLE_PAGES = {
    "docs/deploy/trial.md": "walkthroughs/test_trial.py",
    "docs/kubernetes/admission.md": "kubernetes/admission/test_page.py",
    "docs/kubernetes/helm.md": "kubernetes/chart/test_install.py",
    "docs/kubernetes/injection.md": "kubernetes/injection/test_injection.py",
    "docs/kubernetes/install.md": "kubernetes/end_to_end/fleet.py",
    "docs/operate/keys.md": "walkthroughs/test_key_rotation.py",
    "docs/operate/signing.md": "walkthroughs/test_signing.py",
    "docs/policy/rollouts.md": "walkthroughs/test_policy_pages.py",
    "docs/policy/write.md": "walkthroughs/test_policy_pages.py",
}
# A page, a pattern for the start of some of its commands, and the test that runs these.
SINGLE_COMMANDS = (
    ("docs/audit/governance-log.md", "epochgate governance export .*svc", _PODS),
    ("docs/audit/log-store.md", "kubectl", _PODS),
    ("docs/deploy/external-authorization.md", "epochgate cluster", _PODS),
    ("docs/deploy/hosts.md", "sudo|curl", _PLATFORMS),
    ("docs/deploy/uninstall.md", "kubectl|helm", _PODS),
    ("docs/deploy/uninstall.md", "sudo|docker", _PLATFORMS),
    ("docs/deploy/uninstall.md", "pip", _WHEEL),
    ("docs/deploy/upgrade.md", "kubectl|epochgate cluster", _PODS),
    (
        "docs/deploy/upgrade.md",
        "kubectl rollout|epochgate cluster install",
        "kubernetes/end_to_end/test_upgrade.py",
    ),
    ("docs/deploy/upgrade.md", "sudo|docker", _PLATFORMS),
    (
        "docs/kubernetes/install.md",
        "kubectl .* (events|logs)|epochgate cluster (cred|install$)",
        _PODS,
    ),
    ("docs/kubernetes/install.md", "docker", _PUSH),
    ("docs/kubernetes/manifests.md", "", _MANIFESTS),
    ("docs/kubernetes/pods.md", "curl|kubectl", _PODS),
    ("docs/operate/measure.md", "kubectl", _PODS),
    ("docs/operate/troubleshoot.md", "kubectl", _PODS),
    ("docs/policy/late-requests.md", "pip", _WHEEL),
    ("docs/policy/parent-decisions.md", r"\(umask|kubectl", _MANIFESTS),
    ("docs/start/install.md", "python3|pip|make", _WHEEL),
    ("docs/start/install.md", "docker push|uv", _PUSH),
    ("docs/start/install.md", "docker build", _IMAGE),
)


def in_sentences(page):
    """Return the commands of a page that stand outside of its blocks, and need more."""
    spans = re.findall(r"`([^`\n]+)`", manual.BLOCK.sub("", page.read_text("utf-8")))
    return [
        span
        for span in dict.fromkeys(spans)
        if " " in span
        and (NEEDS_MORE.search(span) or span.startswith("curl "))
        and not _NAME.fullmatch(span)
    ]


def commands(page):
    """Return the commands in the blocks of a page, and then those of `in_sentences`."""
    steps = manual.steps(page)
    repeated = {step.partition(" #")[0].strip() for step in steps}
    return steps + [command for command in in_sentences(page) if command not in repeated]


def assigned(test_file, page):
    """Return the commands of a page that a test file has to run.

    Run all of them, or unpack the list, so that a new command on the page is not left out.
    """
    test = str(Path(test_file).resolve().relative_to(CAMPAIGNS))
    (start,) = (start for name, start, file in SINGLE_COMMANDS if (name, file) == (page, test))
    return [one for one in commands(ROOT / page) if re.match(start, one)]


def without_test(page, name):
    """Return the commands of a page that no test runs."""
    starts = [start for one, start, _ in SINGLE_COMMANDS if one == name]
    steps = manual.steps(page)
    run = [step for step in steps if name in WHOLE_PAGES or not NEEDS_MORE.search(step)]
    return [
        command
        for command in commands(page)
        if command not in run and not any(re.match(start, command) for start in starts)
    ]
