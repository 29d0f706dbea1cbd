"""Plays a history on a fleet from `epochgate init`, and writes the diary."""

import hashlib
import http.client
import json
import random
import shutil
import sys
from contextlib import closing
from unittest import mock

import msgspec
import yaml
from click.testing import CliRunner

from sidecar.cli.main import epochgate
from sidecar.deployment.local_fleet import processes
from sidecar.deployment.local_fleet.processes import HOST, Process
from sidecar.deployment.scaffold import keys as scaffold_keys
from tests.campaigns.histories.diary import Diary, Epoch, Request, Step, Swap, now_ms
from tests.campaigns.walkthroughs.terminal import free_port_range
from tests.support.waiting import wait_until
from tests.system.drills.harness.fleet import Finished
from tests.system.drills.harness.members import Member, Starter
from tests.system.integration.harness import LONG_TTL_MS

SERVICES = {"chat": "sidecar", "batch": "sidecar-batch"}  # with their configurations
MODELS = ("small", "medium", "large", "huge")  # the first epoch permits the first two
BANNED = "banned"  # no epoch permits this model
COMMAND_S = 120
BEAT = {"publish": "250ms"}  # patient with the peers of a busy machine


def run(forks, folder, *words):
    """Run `epochgate` in the folder, and return how it finished."""
    return Finished(*forks.run(words, folder, COMMAND_S))


def _init_with_long_leases(*words):
    """Run `init`, which has no option for that. A lease that ran out would be in no diary."""
    limits = msgspec.structs.replace(scaffold_keys.LIMITS, ttl_max_ms=LONG_TTL_MS)
    with mock.patch.object(scaffold_keys, "LIMITS", limits):
        done = CliRunner().invoke(epochgate, ["init", *words], catch_exceptions=False)
    assert done.exit_code == 0, done.output


def _sha256(text):
    return hashlib.sha256(text.encode()).hexdigest()


class Stage:
    """Three peers, two authorities, and a sidecar for each of two services."""

    def __init__(self, folder, forks, seed):
        self.folder, self.diary = folder, Diary()
        self._forks, self._random = forks, random.Random(seed)
        self._servers, self._authorities, self._sidecars = [], [], {}
        self._files, self._closed, self._threshold = {}, (), 2
        self._seen = folder / "seen-by-the-service.txt"

    def play(self, plan):
        """Start the fleet and take these steps, with requests after each."""
        self._create()
        for kind in ("start", *plan):
            step = Step(kind=kind, began_ms=now_ms())
            self.diary.steps.append(step)
            getattr(self, f"_{kind.replace('-', '_')}")(step)
            self._settle()
            step.settled_ms, step.epoch = now_ms() + 1, self._epoch.seq
            wait_until(lambda step=step: now_ms() > step.settled_ms, "the step is in the past")
            self._send_requests()

    def stop(self):
        """End sidecars and authorities as a supervisor does."""
        for member in (*self._sidecars.values(), *self._authorities):
            member.stop()

    def close(self):
        for process in (*self._sidecars.values(), *self._authorities, *self._servers):
            process.end()

    def _command(self, *words):
        finished = run(self._forks, self.folder, *words)
        assert finished.status == 0, f"epochgate {words}: {finished.status}\n{finished.text}"
        return finished.out

    # -- the fleet -------------------------------------------------------------------------------

    def _create(self):
        self.folder.mkdir(parents=True)
        port = free_port_range()
        services = [word for name in SERVICES for word in ("--service", name)]
        options = ["--listen", str(port), "--port", str(port + 1)]
        _init_with_long_leases(str(self.folder), "--domain", "acme", *services, *options)
        for file in self.folder.glob("keys/**/*.key"):
            self.diary.key_ids[file.stem] = json.loads(file.read_text())["keyid"]
        upstream = [sys.executable, "-m", "sidecar.deployment.local_fleet.upstream"]
        self._serve("service", [*upstream, "--port", port + 1, "--seen", self._seen])
        for number in (1, 2, 3):
            self._serve(f"peer-{number}", [
                processes.valkey_server(), self.folder / "peers/redis.conf", "--bind", HOST,
                "--port", port + 19 + number, "--dir", self.folder / f"state/peer-{number}",
                "--aclfile", self.folder / "peers/users.acl",
            ])  # fmt: skip
        for name in ("authority", "authority-2"):
            self._authorities.append(self._member("authority", name, {"beat": BEAT}))
        for index, (service, name) in enumerate(SERVICES.items()):
            self._write_model(service, "the first weights")
            listen = {"inbound": port + 2 + index, "status": port + 4 + index}
            self._sidecars[service] = self._member("sidecar", name, {
                "listen": {key: f"{HOST}:{number}" for key, number in listen.items()},
                "drain": {"delay": "0s"}, "sync": {"timeout": "5s"},
                "integrity": {"files": [{"name": "weights", "path": f"models/{service}"}]},
            })  # fmt: skip
        ports = (port + 1, port + 20, port + 21, port + 22)
        wait_until(lambda: all(map(processes.listens, ports)), "the servers listen")

    def _serve(self, name, command):
        self._servers.append(Process(name, command, self.folder / f"logs/{name}.log"))
        self._servers[-1].start()

    def _member(self, role, name, changes):
        file = self.folder / f"{name}.yaml"
        document = yaml.safe_load(file.read_text())
        starter = Starter(self._forks, self.folder)
        member = Member(role, document["metadata"]["name"], file, document["spec"], starter)
        member.log = self.folder / f"logs/{name}.log"
        member.configure(changes)
        return member

    def _write_model(self, service, content):
        """Replace the model file, and calculate the digest of its folder as the manual says."""
        folder = self.folder / "models" / service
        folder.mkdir(parents=True, exist_ok=True)
        (self.folder / "models/next").write_text(content)
        (self.folder / "models/next").rename(folder / "model.bin")
        self._files[service] = _sha256(f"{_sha256(content)}  model.bin\n")

    @property
    def _epoch(self):
        return self.diary.epochs[-1]

    def _settle(self):
        """Wait until each sidecar serves with the newest epoch and has measured its files."""
        for service, sidecar in self._sidecars.items():

            def is_settled(service=service, sidecar=sidecar):
                state = sidecar.status()
                return (
                    (state.get("epoch") or {}).get("seq") == self._epoch.seq
                    and state["runtime"].get("models") == {"weights": self._files[service]}
                    and state["state"] == "running"
                )

            try:
                wait_until(is_settled, f"{service} serves with epoch {self._epoch.seq}")
            except AssertionError as error:
                error.add_note(json.dumps(sidecar.status()))
                raise

    def _keys(self, role, holders):
        files = [f"keys/offline/holder-{number}/{role}-{number}.key" for number in holders]
        return [word for file in files for word in ("--key", file)]

    def _is_approved(self, files):
        return any(files in epoch.digests for epoch in self.diary.epochs)

    def _pick_service(self):
        return self._random.choice(list(self._sidecars))

    def _holders(self):
        return sorted(self._random.sample((1, 2, 3), 2))

    def _sign(self, **changes):
        """Sign an epoch that differs from the newest one in these fields."""
        before = self._epoch if self.diary.epochs else Epoch(
            seq=0, holders=[], models=[], digests=[], observes=False
        )  # fmt: skip
        epoch = msgspec.structs.replace(
            before, seq=before.seq + 1, holders=self._holders(), **changes
        )
        file = self.folder / "policy.yaml"
        policy = yaml.safe_load(file.read_text())
        policy["spec"].pop("rollout", None)
        policy["spec"]["budgets"] = {"models": epoch.models}
        if epoch.has_rollout:  # to no pod, so that the test knows which variant decides
            (self.folder / "other.yaml").write_text(yaml.safe_dump(policy))
            policy["spec"]["budgets"] = {"models": [m for m in epoch.models if m != MODELS[-1]]}
            policy["spec"]["rollout"] = {"percent": 0, "otherwise": "other.yaml"}
        file.write_text(yaml.safe_dump(policy))
        self._command("policy", "build", "policy.yaml", "-O", f"policy-{epoch.seq}.json")
        epoch.policy_sha256 = _sha256((self.folder / f"policy-{epoch.seq}.json").read_text())
        options = ["--policy", "policy.yaml", "--routes", "routes.yaml"]
        options += ["--enforcement", "observe" if epoch.observes else "enforce"]
        options += [word for one in epoch.digests for word in ("--file-sha256", f"weights={one}")]
        options = options if changes else ["--keep"]
        self._command("epoch", "issue", *options, *self._keys("epoch", epoch.holders))
        self.diary.epochs.append(epoch)
        # Reports date an epoch by the record of an authority, which can follow the first beat.
        for authority in self._authorities:
            copies = authority.state / "history"
            wait_until(lambda at=copies: len(list(at.glob("*-epoch-*"))) >= epoch.seq, "its record")

    # -- the client ------------------------------------------------------------------------------

    def _send_requests(self):
        for service in self._sidecars:
            for model in (MODELS[0], *self._random.sample((*MODELS, BANNED), 2), BANNED):
                self._send(service, model)

    def _send(self, service, model):
        sidecar, at_ms = self._sidecars[service], now_ms()
        address = sidecar.spec["listen"]["inbound"]
        with closing(http.client.HTTPConnection(address, timeout=30)) as connection:
            body, headers = json.dumps({"model": model}), {"content-type": "application/json"}
            connection.request("POST", "/v1/chat/completions", body, headers)
            response = connection.getresponse()
            text = response.read()
        decision_id, files = response.headers["x-epochgate-decision-id"], self._files[service]
        request = Request(
            decision_id=decision_id, at_ms=at_ms, service=service, model=model,
            epoch=self._epoch.seq, files=files, forbidden=model not in self._epoch.models,
            approved=self._is_approved(files), threshold=self._threshold,
            closed=service in self._closed, served=decision_id in self._seen.read_text(),
            names_model=sidecar.spec["audit"].get("requestedModel", True),
        )  # fmt: skip
        is_due = not request.closed and (self._epoch.observes or not request.forbidden)
        assert request.served == (response.status == 200) == is_due, (request, text)
        self.diary.requests.append(request)

    # -- the steps -------------------------------------------------------------------------------

    def _start(self, _step):
        """Start all before the first epoch, in the order that `init` prints."""
        for member in (*self._authorities, *self._sidecars.values()):
            member.start()
        for member in (*self._authorities, *self._sidecars.values()):
            member.wait_for("its start", lambda member=member: member.events("started"))
        for sidecar in self._sidecars.values():
            wait_until(sidecar.status, "the sidecar runs")
        self._command("check", "--only", "quorum", "--wait", "30s")
        self._sign(models=list(MODELS[:2]), digests=[self._files["chat"]])

    def _renew(self, _step):
        self._sign()

    def _renew_trust(self, step):
        self._change_trust(step, "renew")

    def _lower_threshold(self, step):
        self._change_trust(step, "set-threshold", "--role", "epoch", 1)
        self._threshold = 1

    def _change_trust(self, step, *command):
        draft, step.facts = f"{step.kind}.json", {"holders": self._holders()}
        self._command("trust", *command, "--out", draft)
        keys = self._keys("root", step.facts["holders"])
        self._command("trust", "sign", draft, "--previous", "trust.json", *keys)
        version = json.loads(self._command("trust", "publish", draft, "-o", "json"))["version"]
        for sidecar in self._sidecars.values():
            wait_until(lambda one=sidecar: one.status()["trust_version"] == version, "its adoption")
        for authority in self._authorities:
            log = authority.state / "governance/00000000.jsonl"
            wait_until(lambda at=log: at.read_text().count('"type":"trust"') >= version, "a record")

    def _rollout(self, _step):
        self._sign(models=[*self._epoch.models, MODELS[-1]], has_rollout=True)

    def _restrict(self, _step):
        self._sign(models=[model for model in self._epoch.models if model != "medium"])

    def _loosen(self, _step):
        self._sign(models=[*self._epoch.models, "large"])

    def _observe(self, _step):
        self._sign(observes=True)

    def _enforce(self, _step):
        self._sign(observes=False)

    def _drop_digest(self, _step):
        self._sign(digests=[])

    def _approve(self, step):
        """Give all services the files that one of them has, and require these."""
        content = (self.folder / f"models/{self._pick_service()}/model.bin").read_text()
        for service in self._sidecars:
            self._replace_files(step, service, content)
        self._settle()
        self._sign(digests=[self._files["chat"]])

    def _swap(self, step):
        content = f"the weights of step {len(self.diary.steps)}"
        self._replace_files(step, self._pick_service(), content)

    def _swap_refused(self, step):
        """Replace files whose digest the epoch requires, send requests, and put the files back."""
        step.service = self._pick_service()
        sidecar = self._sidecars[step.service]
        content = (self.folder / f"models/{step.service}/model.bin").read_text()
        self._replace_files(step, step.service, "weights that nobody approved")
        measured = {"weights": self._files[step.service]}
        wait_until(lambda: sidecar.status()["runtime"]["models"] == measured, "the measurement")
        wait_until(lambda: sidecar.status()["state"] != "running", "the gate closes")
        self._closed = [step.service]
        self._send_requests()
        self._closed = ()
        self._replace_files(step, step.service, content)

    def _replace_files(self, step, service, content):
        if (self.folder / f"models/{service}/model.bin").read_text() != content:
            old = self._files[service]
            self._write_model(service, content)
            new = self._files[service]
            step.swaps.append(
                Swap(service=service, old=old, new=new, approved=self._is_approved(new))
            )

    def _halt(self, step):
        self._begin_halt(step)
        self._send_requests()
        self._command("clear", "--reason", "mended", *self._keys("resume", step.facts["holders"]))
        self._closed = ()

    def _drafted_clear(self, step):
        """Draft the clear at once, and let its holders sign it after the requests."""
        self._begin_halt(step)
        self._command("clear", "--reason", "mended", "--draft", "clear.json")
        self._send_requests()
        for holder in step.facts["holders"]:
            self._command("sign", "clear.json", *self._keys("resume", [holder]))
        step.facts["published_ms"] = now_ms()
        self._command("publish", "clear.json")
        self._closed = ()

    def _begin_halt(self, step):
        """Halt all or one service."""
        step.service = self._random.choice([None, *self._sidecars])
        step.facts = {"key": self._random.choice((1, 2)), "holders": self._holders()}
        self._closed = [step.service] if step.service else list(self._sidecars)
        key = f"keys/on-call/halt-{step.facts['key']}.key"
        scope = f"service:{step.service}" if step.service else "global"
        self._command("halt", "--reason", "bad answers", "--key", key, "--scope", scope)
        halted = [self._sidecars[service] for service in self._closed]
        wait_until(lambda: all(one.status()["state"] == "halted" for one in halted), "the halt")

    def _restart(self, step, **audit):
        step.service = self._pick_service()
        sidecar = self._sidecars[step.service]
        step.facts = {"old": dict(sidecar.spec["audit"])}
        sidecar.configure({"audit": audit})
        step.facts["new"] = dict(sidecar.spec["audit"])
        sidecar.restart()

    def _keep_longer(self, step):
        self._restart(step, retention="2160h")

    def _keep_shorter(self, step):
        self._restart(step, retention="1h")

    def _record_less(self, step):
        self._restart(step, requestedModel=False)

    def _restart_authority(self, _step):
        authority = self._random.choice(self._authorities)
        authority.restart()
        authority.expect_event("started")

    def _remove_log(self, step):
        step.service = "batch"
        sidecar = self._sidecars.pop(step.service)
        sidecar.stop()
        shutil.rmtree(sidecar.state / "audit")
