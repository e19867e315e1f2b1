"""Decides the *site*, a host and directory, that keeps a VM's record: a copy of its rows.

Some orders, the requests to a host, carry the record there.
"""

import re
from typing import NamedTuple

from oned.agent.protocol.records import DETACHED
from oned.model.calls.call import Call
from oned.model.pools.objects import READ_ONLY
from oned.model.pools.paths import BodyPath
from oned.model.tables.orders import DUMMY, SSH, OpenOrder
from oned.resources.datastores import Datastore
from oned.resources.vms.lifecycle.placements import PLACEMENTS, Role
from oned.resources.vms.lifecycle.run import RETIRE
from oned.resources.vms.model import Vm
from oned.resources.vms.records.model import subject_of
from oned.resources.vms.storage import stored_files

CARRIERS = frozenset(
    {
        *("boot", "checkpoint", "adopt-vm"),
        *("receive", "send", "adopt", "take-over", "reserve", "store", "fetch"),
        *("create-disk", "delete-disk", "resize-disk", "restore-disks", "plug", "unplug", "resize"),
        *("create-snapshot", "revert-snapshot", "delete-snapshot"),
        *("create-disk-snapshot", "revert-disk-snapshot", "delete-disk-snapshot"),
        *("capture", "store-backup"),
    }
)
"""The actions that start, move, change or back up a guest. Powering it off waits for no record."""

_READ_ONLY = BodyPath(None, READ_ONLY)
_DETACHED_PATH = re.compile(rf".*/{DETACHED}/(vm-([0-9]{{1,10}})-[0-9]+)")


class Site(NamedTuple):
    """A directory on a host. One that ``is_detached`` exists only for the record."""

    host: str
    directory: str
    is_detached: bool = False


def of_vm(call: Call, oid: int) -> Site | None:
    """Return the site where the record of VM ``oid`` belongs now, or None if it needs no record.

    It needs none if it has no files or is on a dummy host, or if it or its datastore is missing or
    read-only.
    """
    placements = PLACEMENTS.find(call.reader, vm=oid)
    home = next((place for place in placements if place.role == Role.HOME), None)
    if home is None or home.vm_mad == DUMMY or _is_read_only(call, oid):
        return None
    datastore = call.peek(Datastore, home.ds_id)
    if datastore is None or datastore.read_only:
        return None
    host = home.hostname or stored_files.working_host(call, call.view(Vm, oid))
    if home.is_stored and not (home.directory or datastore.backend.shares_directories):
        subject = subject_of(call.view(Vm, oid))
        return Site(host, f"{datastore.base_path}/{DETACHED}/{subject}", is_detached=True)
    return Site(host, home.directory or f"{datastore.base_path}/{oid}")


def _is_read_only(call: Call, oid: int) -> bool:
    """Return True if the VM is gone, or was imported read-only and so still belongs to
    OpenNebula.
    """
    row = Vm.KIND.rows.read(call.reader, (oid,))
    return row is None or bool(_READ_ONLY.texts(str(row[2])))


def may_carry(row: OpenOrder) -> bool:
    """Return whether an order could carry its VM's record. This reads no table."""
    work = row.order["work"]
    return (
        row.kind == Vm.KIND.root
        and row.target.driver == SSH
        and row.purpose != RETIRE
        and (work["action"] in CARRIERS or work["action"] == "delete")
        and "machine" in work
    )


def of_order(call: Call, row: OpenOrder) -> Site | None:
    """Return the site to which an order writes its VM's record, or None if it writes none.

    The order must have passed ``may_carry``. One that deletes the VM's directory writes only a
    detached record.
    """
    work = row.order["work"]
    if work["action"] in CARRIERS:
        return Site(row.target.host, work["machine"]["directory"])
    # An undeploy is about to delete the only directory of a VM whose disks are elsewhere.
    site = None if work["machine"].get("is_stored") else of_vm(call, row.oid)
    return site._replace(host=row.target.host) if site and site.is_detached else None


def live_vms(call: Call) -> list[int]:
    """Return the IDs of the VMs that have a host or stored files, grouped by host, then the others.

    Terminated VMs are left out, unless a host has yet to clean up after them.
    """
    placed = call.reader.rows("SELECT vm FROM placements ORDER BY hostname, vm")
    live = call.reader.rows(f"SELECT oid FROM {Vm.KIND.live_rows}")  # noqa: S608
    return [int(oid or 0) for (oid,) in dict.fromkeys(placed + live)]


def detaching_datastores(call: Call) -> list[str]:
    """Return the directories of the datastores that may have detached records."""
    bodies = call.reader.rows("SELECT body FROM datastore_pool ORDER BY oid")
    stores = (Datastore.parse(str(body)) for (body,) in bodies)
    return [
        store.base_path
        for store in stores
        if store.is_system and not store.backend.shares_directories
    ]


def vm_of_detached(call: Call, path: str) -> int | None:
    """Return the ID of the VM whose detached record is in the directory ``path``.

    Returns None unless the zone has a VM with the ID and creation time that the path names.
    """
    match = _DETACHED_PATH.fullmatch(path)
    vm = call.peek(Vm, int(match[2])) if match else None
    return vm.oid if match and vm and subject_of(vm) == match[1] else None
