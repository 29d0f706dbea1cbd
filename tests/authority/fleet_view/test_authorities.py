"""What a process outside a sidecar concludes about the authorities."""

from sidecar.authority.fleet_view.authorities import add_reported_silence, beats_read
from sidecar.core.lease.authority_watch import AuthorityState, AuthorityWatch
from tests.authority.fleet_view.test_problems import sidecar
from tests.support import builders


def test_an_authority_of_unknown_state_is_silent_if_a_sidecar_says_so() -> None:
    watch = AuthorityWatch()
    watch.update(beats_read(builders.now(), {}, builders.make_trust()), builders.now())
    first, *others = watch.authorities
    assert first.state is AuthorityState.UNKNOWN
    add_reported_silence(watch, [sidecar(1, silent_authorities=(first.name,))])
    assert [one.state.value for one in watch.authorities] == ["silent", *["unknown"] * len(others)]
