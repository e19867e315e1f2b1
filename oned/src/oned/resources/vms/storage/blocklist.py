"""Decides whether the blocklists of storage backends can fence a VM's host, and which ones."""

from __future__ import annotations

from typing import Any

from oned.model.calls.call import Call
from oned.resources.datastores import Datastore, backends
from oned.resources.vms.model import Vm
from oned.resources.vms.storage import disks

TITLE = " or ".join(it.blocklist for it in backends.ALL if it.blocklist)
"""For messages."""


def covers(call: Call, vm: Vm) -> bool:
    """Whether a guest on a blocklisted host could write to none of its disks."""
    others = (it for it in vm.spec.vectors("DISK") if not backends.of_disk(it).blocklist)
    return bool(clusters(call, vm)) and all(map(disks.is_cdrom, others))


def clusters(call: Call, vm: Vm) -> list[dict[str, Any]]:
    """The scope of each datastore that can fence, and has a writable disk of a deployed VM."""
    found = {
        disk["DATASTORE_ID"]: backend
        for disk in vm.spec.vectors("DISK")
        if (backend := backends.of_disk(disk)).blocklist and not disks.is_cdrom(disk)
    }
    scopes = (it.fence_scope(call.view(Datastore, int(oid))) for oid, it in found.items())
    return list(filter(None, scopes))
