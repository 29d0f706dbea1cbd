"""The groups of a fleet tree in their plain form, with which the authority's are compared."""

from sidecar.core.log import merkle
from sidecar.core.objects.fleet_leaves import GROUP_LEAVES, GROUP_LEVELS


def encode_group(tree, number):
    """Return one group of a tree, given the result of `merkle.levels`."""
    leaves = tree[0][number * GROUP_LEAVES : (number + 1) * GROUP_LEAVES]
    return b"".join((*leaves, *merkle.audit_path(tree[GROUP_LEVELS:], number)))
