"""Stores the locks that decide which host may change an LVM volume group's metadata.

A holder is removed when it reports that it has finished, or when it is fenced (known to be powered
off). Locks never expire, because an unresponsive host may still write to the shared disk.
"""

import json
from collections.abc import Collection
from typing import NamedTuple

from oned.model.calls.call import Call
from oned.model.calls.draft import DELETED, RENAMED, Draft
from oned.model.calls.failures import Code, transient
from oned.model.tables import zone_history
from oned.model.tables.orders import SSH
from oned.model.tables.table import Table
from oned.resources.clusters import Cluster
from oned.resources.datastores import Datastore
from oned.resources.hosts import fences
from oned.resources.hosts.model import Host


class Holder(NamedTuple):
    """A host or a storage host. Without a ticket, it may hold the lock from before a restore."""

    host: str
    ticket: str = ""


class _Row(NamedTuple):
    """``body`` has the zone's history and the holders. The row stays, so that a restore shows."""

    name: str
    body: str


LOCKS = Table("volume_group_locks", _Row, shared=False)


def holders(call: Call, group: str) -> list[Holder]:
    """Return the hosts that may hold a volume group's lock.

    After a restore the stored holders are unreliable, so every host that uses the group is
    included.
    """
    history = zone_history.read(call.reader)
    row = LOCKS.get(call.reader, group)
    written_in, recorded = json.loads(row.body) if row else (history.partition(".")[0], [])
    if written_in == history:
        return [Holder(*it) for it in recorded]
    return list(map(Holder, sorted({*(host for host, _ in recorded), *_users(call, group)})))


def grant(call: Call, group: str, holder: Holder) -> None:
    """Record ``holder`` as the holder of a group's lock if it is free. Otherwise do nothing."""
    if not holders(call, group):
        _save(call, group, [holder])


def release(call: Call, group: str, finished: Collection[Holder]) -> None:
    """Remove the ``finished`` holders, and all FENCED hosts, from a volume group's lock.

    A FENCED host is known to be off. One that is only blocklisted keeps the lock.
    """
    fenced = (fences.parse(row.body) for row in fences.FENCES.find(call.reader))
    off = {fence.hostname for fence in fenced if fence.phase is fences.Phase.FENCED}
    before = holders(call, group)
    if (
        after := [holder for holder in before if holder not in finished and holder.host not in off]
    ) != before:
        _save(call, group, after)


@RENAMED.of(Host)
@DELETED.of(Host)
def _keep_holder(draft: Draft, host: Host) -> None:
    """Refuse to rename or delete a host that may hold a lock.

    It must stay in the zone under its name, so that fencing it can still free its locks.
    """
    call = draft.call
    name = call.view(Host, host.oid).name
    for row in LOCKS.find(call.reader):
        if any(it.host == name for it in holders(call, row.name)):
            raise transient(
                f"Host [{host.oid}] may be changing volume group {row.name}. Try again, or if the"
                f" host is down, power it off and run: onehost fenced {host.oid}",
                Code.ACTION,
            )


def _users(call: Call, group: str) -> list[str]:
    """Return the names of the storage hosts and SSH hosts that use a volume group.

    The group's name ends with the ID of its datastore.
    """
    oid = group.rpartition("-")[2]
    datastore = Datastore.load(call.reader, int(oid)) if oid.isdecimal() else None
    if datastore is None:
        return []
    members = {
        host_id
        for cluster_id in datastore.clusters
        for host_id in call.view(Cluster, cluster_id).hosts
    }
    targets = (host.target for host in Host.load_all(call.reader, members))
    return [
        *datastore.bridges,
        *(target.host for target in targets if target and target.driver == SSH),
    ]


def _save(call: Call, group: str, new_holders: list[Holder]) -> None:
    """Store a lock's holders, with the zone's history ID, by which a restore is detected."""
    with Draft(call) as draft:
        draft.put(LOCKS, _Row(group, json.dumps([zone_history.read(call.reader), new_holders])))
