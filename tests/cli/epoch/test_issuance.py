"""Issue an epoch after another one: which settings are kept, printed or refused."""

from pathlib import Path

import pytest

from sidecar.core import canonical
from sidecar.core.objects.trust import Role
from sidecar.core.peers import redis_keys
from sidecar.terminal import BAD_DATA, USAGE
from tests.cli.fleet import Fleet, make_fleet
from tests.support import builders
from tests.support.observed import OBSERVING
from tests.support.signing_cases import CASES
from tests.support.valkey import ValkeyServer

pytestmark = pytest.mark.redis

Three = tuple[ValkeyServer, ValkeyServer, ValkeyServer]
POLICY, ROUTES = canonical.digest(builders.POLICY), canonical.digest(builders.ROUTES)
NEWER = builders.POLICY.replace(b"/v1/**", b"/v2/**")
DEMANDS = (
    "--service", "chat", "--region", "eu", "--max-unacked", "5s", "--max-diverged", "1",
    "--max-checkpoint-age", "7s", "--code-sha256", "1" * 64, "--model", f"weights={'2' * 64}",
    "--activation", "immediate", "--not-after", "1h",
)  # fmt: skip
SAID = ("scope", "telemetry", "audit", "runtime", "activation", "enforcement", "profile")


@pytest.fixture
def fleet(valkeys: Three, tmp_path: Path) -> Fleet:
    made = make_fleet(tmp_path, valkeys)
    (tmp_path / "newer.json").write_bytes(NEWER)
    return made


def issue(fleet: Fleet, *more: object, keys: tuple[int, ...] = (1, 2)) -> list[object]:
    return ["epoch", "issue", *fleet.peers(), *fleet.keys(Role.EPOCH, *keys), *more]


def both(fleet: Fleet) -> list[object]:
    return ["--policy", fleet.folder / "policy.json", "--routes", fleet.folder / "routes.json"]


def newest(fleet: Fleet) -> dict[str, object]:
    found: dict[str, object] = fleet.json("epoch", "show", *fleet.peers())
    return found


def test_keep_takes_all_other_settings_from_the_newest_epoch(fleet: Fleet) -> None:
    fleet.json(*issue(fleet, *both(fleet), *DEMANDS, "--reason", "first"))
    first = newest(fleet)
    newer = ("--policy", fleet.folder / "newer.json")
    said = fleet.json(*issue(fleet, *newer, "--keep", "--max-unacked", "4s"))
    assert [one["what"] for one in said["changes"]] == ["policy", "max unacked"]
    second = newest(fleet)
    assert second["telemetry"] == {"max_unacked_ms": 4000, "max_diverged": 1}
    assert [second[name] for name in SAID if name != "telemetry"] == [
        first[name] for name in SAID if name != "telemetry"
    ]
    assert second["not_after"] - second["issued_at"] == 3_600_000  # type: ignore[operator]
    assert second["routes"] == first["routes"]
    assert second["reason"] == ""
    # An option replaces the digests of its kind. The others stay.
    fleet.json(*issue(fleet, "--keep", "--code-sha256", "3" * 64))
    assert newest(fleet)["runtime"] == {
        "code_sha256": ["3" * 64], "config_sha256": [], "image_digests": [],
        "model_digests": {"weights": "2" * 64},
    }  # fmt: skip


def test_without_keep_changes_are_printed_with_a_warning_if_less_restrictive(
    fleet: Fleet,
) -> None:
    fleet.json(*issue(fleet, *both(fleet), *DEMANDS))
    done = fleet.run(*issue(fleet, "--policy", fleet.folder / "newer.json"))
    assert done.exit_code == 0, done.output
    lines = [" ".join(line.split()) for line in done.stderr.splitlines()]
    assert "looser The list of services changes from chat to all." in lines
    assert "looser In rule chat, paths changes from /v1/** to /v2/**." in lines
    assert "Looser: yes, in the policy and the settings" in lines
    assert "Routes" not in lines, "they stay"
    assert done.stderr.partition("\n\n")[2].startswith(
        "warning: less restrictive than epoch 1: policy, services, regions, code, "
    )
    assert "--keep keeps what no option says" in done.stderr
    assert done.output.index("Looser:") < done.output.index("epoch: 2\n")


def test_observe_mode_and_all_that_loosens_in_a_file_cause_a_warning(fleet: Fleet) -> None:
    assert "observed:" not in fleet.run(*issue(fleet, *both(fleet))).stderr
    (fleet.folder / "policy.json").write_bytes(OBSERVING)
    (fleet.folder / "routes.json").write_bytes(builders.routes_bytes(exempt=("/health", "/open")))
    warnings = fleet.run(*issue(fleet, *both(fleet))).stderr.partition("\n\n")[2].splitlines()
    assert warnings[0].startswith("warning: less restrictive than epoch 1: policy, routes")
    assert warnings[1:3] == [
        "  policy: mode added: observe", "  routes: exempt target added: /open to model",
    ]  # fmt: skip
    assert any(one.startswith("warning: observed: a policy has `mode: ob") for one in warnings)
    listed = fleet.json("epoch", "history", *fleet.peers())
    assert [one["in_force"] for one in listed] == ["observed", "enforced"]
    first = fleet.json("epoch", "show", "1", *fleet.peers())
    assert (first["seq"], len(first["signed_by"]["keys"])) == (1, 2)
    shown = fleet.run("policy", "show", f"sha256:{POLICY[:8]}", *fleet.peers()).stdout
    assert "# named by epoch 1\n" in shown


def test_each_command_shows_the_view_and_a_failing_test_case_is_a_warning(fleet: Fleet) -> None:
    (fleet.folder / "cases.yaml").write_text(CASES)
    assert "test case" not in fleet.run(*issue(fleet, *both(fleet))).stderr
    newer = ("--policy", fleet.folder / "newer.json")
    for more in (("--for", "chat", "--dry-run"), ()):
        done = fleet.run(*issue(fleet, *newer, *more))
        assert done.exit_code == 0, done.output
        assert "warning: the test case 'chat' in" in done.stderr
        assert f"Services: {'chat' if more else 'all'}\n" in done.stderr
    assert "Looser:   no\n" in fleet.run("epoch", "renew", *issue(fleet)[2:]).stderr
    back = fleet.json("epoch", "rollback", "--to", 1, *issue(fleet)[2:])["review"]
    assert back["looser"] == "yes"
    assert back["findings"][0]["text"] == "In rule chat, paths changes from /v2/** to /v1/**."


def test_policy_and_routes_can_be_given_by_digest(fleet: Fleet) -> None:
    fleet.json("policy", "publish", fleet.folder / "policy.json", *fleet.peers())
    by_digest = ("--policy", f"sha256:{POLICY}")
    done = fleet.run(*issue(fleet, *by_digest))
    assert done.exit_code == BAD_DATA
    assert "there is no previous epoch to take the routes from; use --routes FILE" in done.output
    fleet.json(*issue(fleet, *by_digest, "--routes", fleet.folder / "routes.json"))
    assert fleet.servers[1].do("GET", redis_keys.blob_key("test", ROUTES)) == builders.ROUTES
    done = fleet.run(*issue(fleet, "--routes", f"sha256:{POLICY}"))
    assert done.exit_code == BAD_DATA
    assert "cannot be the routes of an epoch" in done.output
    assert newest(fleet)["seq"] == 1


def test_dry_run_prints_changes_without_a_key_and_writes_nothing(fleet: Fleet) -> None:
    fleet.json(*issue(fleet, *both(fleet)))
    newer = ("--policy", fleet.folder / "newer.json")
    said = fleet.json(*issue(fleet, *newer, "--dry-run", keys=()))
    assert (said["follows"], [one["what"] for one in said["changes"]]) == (1, ["policy"])
    assert "no difference to epoch 1" in fleet.run(*issue(fleet, "--keep", "--dry-run")).stdout
    assert newest(fleet)["seq"] == 1
    assert fleet.servers[0].do("GET", redis_keys.blob_key("test", canonical.digest(NEWER))) is None


@pytest.mark.parametrize(
    ("options", "keys", "message"),
    [
        ([], (1, 2), "nothing to issue; use --policy, --routes, --profile or --keep"),
        (["--keep"], (), "Missing option '--key'"),
        (["--policy", "sha256:12"], (1, 2), "must be sha256: and 64 digits"),
    ],
)
def test_incomplete_options_are_refused(
    fleet: Fleet, options: list[str], keys: tuple[int, ...], message: str
) -> None:
    done = fleet.run(*issue(fleet, *options, keys=keys))
    assert done.exit_code in (2, USAGE)
    assert message in done.output


def test_a_missing_policy_is_an_error_that_says_how_to_publish_it(fleet: Fleet) -> None:
    fleet.json(*issue(fleet, *both(fleet)))
    for server in fleet.servers:
        server.do("DEL", redis_keys.blob_key("test", POLICY))
    done = fleet.run(*issue(fleet, "--keep"))
    assert done.exit_code == BAD_DATA
    assert POLICY in done.output
    assert "epochgate policy publish FILE" in done.output
    fleet.json("policy", "publish", fleet.folder / "policy.json", *fleet.peers())
    assert fleet.json(*issue(fleet, "--keep"))["epoch"] == 2


def test_strict_signs_nothing_if_a_test_case_fails(fleet: Fleet) -> None:
    (fleet.folder / "cases.yaml").write_text(CASES)
    assert fleet.run(*issue(fleet, *both(fleet), "--strict")).exit_code == 0
    done = fleet.run(*issue(fleet, "--policy", fleet.folder / "newer.json", "--strict"))
    assert (done.exit_code, "the test case 'chat' in" in done.stderr) == (65, True)
    assert fleet.json("epoch", "renew", *issue(fleet)[2:])["epoch"] == 2
