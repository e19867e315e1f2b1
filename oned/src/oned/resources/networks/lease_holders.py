"""Finds the VMs, routers and reservations that have leases in a network, and its held addresses."""

from oned.model.access.acl import ID, ObjectType
from oned.model.calls.call import Call
from oned.model.common.dependents import LIMIT, Dependency
from oned.model.pools.objects import PoolObject
from oned.resources.networks import holders, shared_leases
from oned.resources.networks.lease_rows import LEASES
from oned.resources.networks.model import Network

IN_USE = "Can not remove a virtual network with leases in use."

_HOLDERS = [
    table.query(
        f"SELECT DISTINCT {column} FROM {table.name} WHERE network_id = ?"  # noqa: S608
        f" AND range_id IN (SELECT value FROM json_each(?)) AND {column} BETWEEN ? AND ? LIMIT ?",
        prefix=1,
    )
    for table, column in ((LEASES, "vm_id"), (shared_leases.ROWS, "holder"))
]


def dependency(model: type[PoolObject]) -> Dependency:
    """Return the dependency of VMs, routers or reservations on the networks of their leases."""
    kind = model.KIND.type
    first, last = sorted((holders.of(kind, 0), holders.of(kind, ID)))
    return Dependency(
        model,
        ObjectType.NET,
        lambda call, network: [holders.split(it)[1] for it in _between(call, network, first, last)],
        f"{IN_USE} It is used by {{used}}. First detach the NICs, and delete the reservations.",
    )


def has_holds(call: Call, network: Network) -> bool:
    """Return True if one of the network's addresses is on hold."""
    return bool(_between(call, network, holders.HELD, holders.HELD))


def _between(call: Call, network: Network, first: int, last: int) -> list[int]:
    """Return up to ``LIMIT`` of the network's holder numbers from ``first`` to ``last``."""
    values = network.oid, str([each.id for each in network.ranges]), first, last, LIMIT
    numbers = {int(it or 0) for query in _HOLDERS for (it,) in call.reader.rows(*query(*values))}
    return sorted(numbers)[:LIMIT]
