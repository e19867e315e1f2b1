"""Decides whether the blocklists of storage backends can fence a VM's host, and which ones."""

from __future__ import annotations

from typing import Any

from oned.model.calls.call import Call
from oned.resources.datastores import Datastore, backends
from oned.resources.vms.model import Vm
from oned.resources.vms.storage import disks

TITLE = " or ".join(it.blocklist for it in backends.ALL if it.blocklist)
"""The names of the backends' blocklists, for messages."""


def covers(call: Call, vm: Vm) -> bool:
    """Return True if the VM has disks that a blocklist protects, and all others are CD-ROMs."""
    others = (disk for disk in vm.spec.vectors("DISK") if not backends.of_disk(disk).blocklist)
    return bool(clusters(call, vm)) and all(map(disks.is_cdrom, others))


def clusters(call: Call, vm: Vm) -> list[dict[str, Any]]:
    """Return the settings of each storage cluster that can blocklist a host and has a VM's disk.

    CD-ROMs do not count.
    """
    by_datastore = {
        disk["DATASTORE_ID"]: backend
        for disk in vm.spec.vectors("DISK")
        if (backend := backends.of_disk(disk)).blocklist and not disks.is_cdrom(disk)
    }
    scopes = (
        store.fence_scope(call.view(Datastore, int(oid))) for oid, store in by_datastore.items()
    )
    return list(filter(None, scopes))
