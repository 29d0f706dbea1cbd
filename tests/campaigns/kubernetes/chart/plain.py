"""Generate deploy/plain from the chart: `python -m tests.campaigns.kubernetes.chart.plain`.

Helm renders the chart with stand-ins for what differs between users. The stand-ins then become the
placeholders that deploy/plain/render.sh fills in.
"""

import base64
import json
import re

import yaml

from tests.campaigns.kubernetes.chart.rendering import helm_template
from tests.campaigns.kubernetes.release import NAMESPACE
from tests.support.paths import ROOT

FOLDER = ROOT / "deploy" / "plain"
# The pods of the webhook are replaced when this annotation changes. Its value does not matter.
CHECKSUM = re.compile(r"(epochgate.io/template-sha256: )[\w-]+")
HEAD = """\
# {what}. Do not apply this file itself: render.sh fills it in.
# Generated from deploy/helm by `python -m tests.campaigns.kubernetes.chart.plain`.
"""
NAMESPACE_OBJECT = f"""\
apiVersion: v1
kind: Namespace
metadata:
  name: {NAMESPACE}
  labels: {{pod-security.kubernetes.io/enforce: restricted}}
"""


def values(trust, image, certificate=None):
    """Return the values with which the chart gives the same objects as render.sh."""
    repository, _, tag = image.rpartition(":")
    webhook = {"existingSecret": "epochgate-injector-tls", "caBundle": certificate}
    return {
        "trust": trust,
        "image": {"repository": repository, "tag": tag},
        "injection": {"mode": "webhook", "webhook": webhook} if certificate else {"mode": "policy"},
        "monitoring": {"dashboards": {"enabled": False}},
    }


def _encoded(text):
    return base64.b64encode(text.encode()).decode()


def _with_spec_as_json(document):
    """Put the spec of a policy with stand-ins on one line, so that render.sh can hash it.

    `epochgate check` compares the annotation epochgate.io/checksum with the digest of this JSON.
    """
    if "epochgate.io/checksum:" not in document or "stand-in" not in document:
        return document
    head = re.sub(r'(epochgate.io/checksum: ")\w+', r"\1__SPEC_SHA256__", document)
    spec = yaml.safe_load(document)["spec"]
    line = json.dumps(spec, sort_keys=True, separators=(",", ":"), ensure_ascii=False)
    return head.partition("\nspec:")[0] + f"\nspec: {line}"


def _documents(certificate):
    role = {"keyids": ["1", "2"], "threshold": 1}
    body = {
        "_type": "urn:epochgate:trust:v1", "domain": "stand-in-domain", "version": 1,
        "quorum": {"n": 3, "r": 2, "w": 2}, "roles": {"beat": role, "log": role, "epoch": role},
    }  # fmt: skip
    trust = json.dumps({"payload": _encoded(json.dumps(body))}, separators=(",", ":"))
    done = helm_template(values(trust, "stand-in:image", certificate))
    assert done.returncode == 0, done.stderr
    text = "\n---\n".join(map(_with_spec_as_json, done.stdout.split("\n---\n")))
    for depth in range(3):
        text = text.replace(trust, f"__TRUST_{depth}__")
        trust = json.dumps(trust)[1:-1]
    text = text.replace("stand-in:image", "__IMAGE__").replace(body["domain"], "__DOMAIN__")
    text = text.replace(_encoded("stand-in"), "__CERTIFICATE__")
    text = CHECKSUM.sub(r"\1__CHECKSUM__", text)
    assert not re.search(f"stand-in|{_encoded(json.dumps(body))[:40]}", text)
    text = re.sub(r"^# Source: .*\n| +$", "", text, flags=re.MULTILINE)
    return [part.strip() + "\n" for part in re.split("^---$", text, flags=re.MULTILINE)[1:]]


def wanted():
    """Return the text of each file by its path."""
    policy, webhook = _documents(None), _documents("stand-in")
    files = {
        "common": ("What every cluster gets", [NAMESPACE_OBJECT, *filter(webhook.count, policy)]),
        "policy": ("Injection by a policy", [part for part in policy if part not in webhook]),
        "webhook": ("Injection by a webhook", [part for part in webhook if part not in policy]),
    }
    return {
        FOLDER / f"{name}.yaml": "---\n".join([HEAD.format(what=what), *parts])
        for name, (what, parts) in files.items()
    }


if __name__ == "__main__":
    for path, content in wanted().items():
        path.write_text(content)
