"""Build clears, drills and compactions."""

from sidecar.core.objects import compaction, halt
from sidecar.core.objects.trust import Role
from tests.support import builders

TRUST = builders.make_trust()


def clear_of(order, trust=TRUST, **changes):
    return builders.make_order(
        trust, number=order.body.seq + 1, clears=order.body.halt_id, **changes
    )


def drill(number, trust=TRUST, **changes):
    fields = {"scope": halt.Scope(kind="drill", value=""), "transient": True, **changes}
    return builders.make_order(trust, number=number, challenge=f"drill-{number}", **fields)


def signed_compaction(content, trust=TRUST, **changes):
    fields = {"keys": builders.signers(Role.RESUME, 2), "number": content.base + 1, **changes}
    return builders.make_order(trust, action="clear", compaction=content, **fields)


def compacted(orders, trust=TRUST, **changes):
    """Return the compaction of a set of orders."""
    return signed_compaction(compaction.plan(orders, trust.version), trust, **changes)
