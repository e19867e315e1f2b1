"""Figures: functions that add what other tables hold to the sort keys from objects' stored XML.

Each asks for many objects at once, so that sorting a list renders none of its objects.
"""

from typing import Any

from oned.console.selection import Figure, sort_key
from oned.console.views.base import number
from oned.model.accounts.quotas import Holder
from oned.model.pools.paths import BodyPath
from oned.model.tables.entry import Reader
from oned.resources.networks import shared_leases
from oned.resources.networks.lease_rows import LEASES

_AMONG = "IN (SELECT value FROM json_each(?)) GROUP BY 1"
_REFERENCES = "SELECT owner_id, {} FROM object_references WHERE relation = '{}' AND owner_id "
_LEASES = "SELECT network_id, count(*) FROM {} WHERE network_id "
_VM_QUOTAS = BodyPath(None, "VM_QUOTA/VM")
_CLUSTERS = BodyPath(None, "CLUSTER_IDS")


def _by_id(reader: Reader, sql: str, keys: dict[int, Any]) -> dict[int, Any]:
    """Run a query for IDs and values, which ends with the column that has the IDs of ``keys``."""
    rows: Any = reader.rows(sql + _AMONG, (str([*keys]),))
    return dict(rows)


def _counted(reader: Reader, keys: dict[int, Any], *queries: str) -> dict[int, Any]:
    """Return the keys plus the counts from the queries, which have the form of ``_by_id``."""
    counts = [_by_id(reader, sql, keys) for sql in queries]
    return {oid: max(key, 0) + sum(it.get(oid, 0) for it in counts) for oid, key in keys.items()}


def leases(reader: Reader, keys: dict[int, Any]) -> dict[int, Any]:
    """The figure for the addresses that networks have in use."""
    return _counted(reader, keys, *(_LEASES.format(it.name) for it in (LEASES, shared_leases.ROWS)))


def members(relation: str) -> Figure:
    """Return a figure that counts the IDs in a set such as ``IMAGE/VMS``."""
    sql = _REFERENCES.format("count(*)", relation)
    return lambda reader, keys: _counted(reader, keys, sql)


def first_member(relation: str) -> Figure:
    """Return a figure for the lowest ID in a set such as ``IMAGE/VMS``."""
    sql = _REFERENCES.format("min(member_id)", relation)
    return lambda reader, keys: keys | _by_id(reader, sql, keys)


def used(holder: Holder, metric: str) -> Figure:
    """Return a figure for how much of a VM quota, such as VMS, users or groups use in the zone."""
    amount = BodyPath(None, f"{metric}_USED")

    def in_zone(body: str) -> str | float:
        quotas = (it for it in _VM_QUOTAS.elements(body) if not _CLUSTERS.may_be_in(it))
        return sort_key(next((number(amount.text(it)) for it in quotas), None))

    def figure(reader: Reader, keys: dict[int, Any]) -> dict[int, Any]:
        stored = holder.table.read_all(reader, keys)
        return keys | {oid: in_zone(body) for oid, body in stored.items()}

    return figure
