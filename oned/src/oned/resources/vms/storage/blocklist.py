"""Decides whether storage can fence a VM's host, that is, stop all its writes to the VM's disks."""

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
    """Return the settings of the storage clusters that hold the VM's disks and have a blocklist.

    There is one entry for each such datastore. CD-ROMs do not count.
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
