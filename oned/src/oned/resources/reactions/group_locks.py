"""Records which host may change a volume group's metadata.

A holder leaves the record when it says that it has finished, or when it is known to be powered off.
Time never removes it: a silent host may still write to the shared disk.
"""

from __future__ import annotations

import json
from collections.abc import Collection
from typing import NamedTuple

from oned.model.calls.call import Call
from oned.model.calls.draft import DELETED, RENAMED, Draft
from oned.model.calls.failures import Code, transient
from oned.model.tables import zone_history
from oned.model.tables.levels import Level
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


LOCKS = Table("volume_group_locks", _Row, level=Level.SAFEGUARDS, shared=False)


def holders(call: Call, group: str) -> list[Holder]:
    """List who may hold a lock. A restored zone does not know, and has to ask every host."""
    history = zone_history.read(call.reader)
    row = LOCKS.get(call.reader, group)
    written_in, recorded = json.loads(row.body) if row else (history.partition(".")[0], [])
    if written_in == history:
        return [Holder(*it) for it in recorded]
    return list(map(Holder, sorted({*(host for host, _ in recorded), *_users(call, group)})))


def grant(call: Call, group: str, holder: Holder) -> None:
    """Record a holder, if the lock is free."""
    if not holders(call, group):
        _save(call, group, [holder])


def release(call: Call, group: str, finished: Collection[Holder]) -> None:
    """Remove the holders that have finished, and those that are powered off."""
    fenced = (fences.parse(row.body) for row in fences.FENCES.find(call.reader))
    off = {it.hostname for it in fenced if it.phase is fences.Phase.FENCED}
    before = holders(call, group)
    if (after := [it for it in before if it not in finished and it.host not in off]) != before:
        _save(call, group, after)


@RENAMED.of(Host)
@DELETED.of(Host)
def _keep_holder(draft: Draft, host: Host) -> None:
    """Keep a holder in the zone under its name, so that fencing it can still free its locks."""
    call = draft.call
    name = call.view(Host, host.oid).name
    for row in LOCKS.find(call.reader) if call.has(LOCKS.level) else ():
        if any(it.host == name for it in holders(call, row.name)):
            raise transient(
                f"Host [{host.oid}] may be changing volume group {row.name}. Try again, or if the"
                f" host is down, power it off and run: onehost fenced {host.oid}",
                Code.ACTION,
            )


def _users(call: Call, group: str) -> list[str]:
    """List the hosts that use a group. Its name ends with the ID of its datastore."""
    oid = group.rpartition("-")[2]
    datastore = Datastore.load(call.reader, int(oid)) if oid.isdecimal() else None
    if datastore is None:
        return []
    members = {it for each in datastore.clusters for it in call.view(Cluster, each).hosts}
    targets = (host.target for host in Host.load_all(call.reader, members))
    return [*datastore.bridges, *(it.host for it in targets if it and it.driver == SSH)]


def _save(call: Call, group: str, found: list[Holder]) -> None:
    with Draft(call) as draft:
        draft.put(LOCKS, _Row(group, json.dumps([zone_history.read(call.reader), found])))
