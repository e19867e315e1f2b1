"""Disk resize, save-as, disk snapshots and system snapshots. All act on a VM's first disk."""

from collections.abc import Callable

from proof.sim.cloud.declarations import LOCAL, SHARED, Case, Verb
from proof.sim.cloud.tables import Vm

_OF_DISK, _OF_SYSTEM = "SNAPSHOTS[DISK_ID='0']/SNAPSHOT/ID", "TEMPLATE/SNAPSHOT/SNAPSHOT_ID"
_PLACED = ("RUNNING", "POWEROFF", "SUSPENDED")
_GUEST = ("guest-crashes",)


def _oldest(vm: Vm, path: str) -> int:
    return int(vm.xml.findtext(path, 0))


def _size(vm: Vm) -> int:
    return int(vm.xml.findtext("TEMPLATE/DISK[DISK_ID='0']/SIZE", 0))


def _adds(count: int, path: str) -> Callable[[Vm, Vm], bool]:
    return lambda old, new: len(new.xml.findall(path)) == len(old.xml.findall(path)) + count


VERBS = {
    "disk-resize": Verb(
        ("RUNNING", "POWEROFF", "UNDEPLOYED"),
        method="one.vm.diskresize",
        arguments=lambda _tables, vm: (0, str(_size(vm) + 4)),
        effect=lambda old, new: _size(new) == _size(old) + 4,
        needs_healthy_hosts=True,
    ),
    "disk-saveas": Verb(
        (*_PLACED, "STOPPED", "UNDEPLOYED"),
        method="one.vm.disksaveas",
        arguments=lambda tables, vm: (
            *(0, f"saved{max(tables.images, default=0)}", ""),
            int(vm.xml.findtext(_OF_DISK, -1)),
        ),
    ),
    "save-template": Verb(
        method="one.vm.savetemplate", arguments=lambda tables, _vm: (f"t{max(tables.images)}",)
    ),
    "disk-snapshot-create": Verb(
        _PLACED,
        method="one.vm.disksnapshotcreate",
        arguments=lambda _tables, _vm: (0, "before"),
        effect=_adds(1, _OF_DISK),
        needs_healthy_hosts=True,
    ),
    "disk-snapshot-revert": Verb(
        ("POWEROFF",),
        method="one.vm.disksnapshotrevert",
        arguments=lambda _tables, vm: (0, _oldest(vm, _OF_DISK)),
        effect=lambda _old, new: new.xml.find("SNAPSHOTS/SNAPSHOT[1]/ACTIVE") is not None,
    ),
    "disk-snapshot-delete": Verb(
        _PLACED,
        method="one.vm.disksnapshotdelete",
        arguments=lambda _tables, vm: (0, _oldest(vm, _OF_DISK)),
        effect=_adds(-1, _OF_DISK),
        needs_healthy_hosts=True,
    ),
    "snapshot-create": Verb(
        ("RUNNING",),
        method="one.vm.snapshotcreate",
        arguments=lambda _tables, _vm: ("",),
        effect=_adds(1, _OF_SYSTEM),
        needs_healthy_hosts=True,
    ),
    "snapshot-revert": Verb(
        ("RUNNING",),
        method="one.vm.snapshotrevert",
        arguments=lambda _tables, vm: (_oldest(vm, _OF_SYSTEM),),
    ),
    "snapshot-delete": Verb(
        ("RUNNING", "POWEROFF"),
        method="one.vm.snapshotdelete",
        arguments=lambda _tables, vm: (_oldest(vm, _OF_SYSTEM),),
        effect=_adds(-1, _OF_SYSTEM),
        needs_healthy_hosts=True,
    ),
}


def _local(before: str, calls: str) -> Case:
    return Case(before, calls, storages=(LOCAL,))


_TAKEN = "create disk-snapshot-create"
_CHANGED = f"{_TAKEN} disk-resize poweroff-hard"
_PERSISTENT = "create-persistent disk-snapshot-create disk-resize disk-snapshot-create"
_IN_IMAGE = "image-persistent create snapshot-create"
CASES = {
    "disk-resize": Case("create", "disk-resize", _GUEST),
    "disk-resize-off": Case("create-persistent poweroff-hard", "disk-resize"),
    "disk-resize-undeployed": _local("create undeploy-hard", "disk-resize"),
    "disk-resize-interrupted": _local("create", "disk-resize @grow 0.1s recover-failure @settle"),
    "disk-saveas": Case("create", "disk-saveas", _GUEST),
    "save-template": Case("create disk-attach", "save-template", _GUEST),
    "save-template-undeployed": _local("create disk-attach undeploy-hard", "save-template"),
    "save-template-interrupted": _local(
        "create disk-attach", "save-template @capture 0.5s recover-failure @discard"
    ),
    "disk-saveas-snapshot": Case(f"{_TAKEN} stop", "disk-saveas"),
    "disk-saveas-interrupted": _local("create", "disk-saveas @export 0.5s recover-failure @settle"),
    "disk-snapshot-create": Case("create", "disk-snapshot-create", _GUEST),
    "disk-snapshot-create-suspended": Case(
        "create-persistent suspend", "disk-snapshot-create", storages=(SHARED,)
    ),
    "disk-snapshot-create-interrupted": _local(
        "create", "disk-snapshot-create @create 0.5s recover-failure @settle"
    ),
    "disk-snapshot-revert": Case(_CHANGED, "disk-snapshot-revert"),
    "disk-snapshot-revert-fails": _local(
        f"{_CHANGED} failing-copies", "disk-snapshot-revert @settle"
    ),
    "disk-snapshot-delete": Case(_TAKEN, "disk-snapshot-delete"),
    "disk-snapshot-delete-interrupted": _local(
        _TAKEN, "disk-snapshot-delete @delete 0.08s recover-failure @settle"
    ),
    "disk-snapshots-migrate": _local(_TAKEN, "live-migrate"),
    "disk-snapshots-saved": _local(_PERSISTENT, "terminate-hard"),
    "disk-snapshots-discarded": _local(_PERSISTENT, "recover-recreate"),
    "image-flatten": _local(f"{_PERSISTENT} terminate-hard", "image-flatten"),
    "snapshot-create": Case("create", "snapshot-create", _GUEST),
    "snapshot-create-fails": _local("create failing-copies", "snapshot-create @discard"),
    "snapshot-revert": Case("create snapshot-create", "snapshot-revert", _GUEST),
    "snapshot-revert-refused": _local(
        "create snapshot-create nic-attach", "snapshot-revert @settle"
    ),
    "snapshot-delete": _local("create snapshot-create", "snapshot-delete"),
    "snapshot-delete-fails": _local(
        "create snapshot-create poweroff-hard failing-copies", "snapshot-delete @settle"
    ),
    "snapshots-purged": Case(_IN_IMAGE, "terminate-hard"),
    "snapshots-purged-by-detach": Case(_IN_IMAGE, "disk-detach"),
    "snapshots-migrate": _local(f"{_TAKEN} snapshot-create poweroff-hard", "migrate"),
}
