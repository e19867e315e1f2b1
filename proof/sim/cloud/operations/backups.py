"""Backups to a datastore on the storage host, and restores. Each VM keeps two increments."""

from proof.sim.cloud.declarations import LOCAL, Case, Verb
from proof.sim.cloud.tables import Tables, Vm

VAULT = 101
_GUEST = ("guest-crashes", "libvirt-restarts")


def newest(vm: Vm) -> int:
    return int(vm.xml.findtext("BACKUPS/BACKUP_IDS/ID[last()]", -1))


def _stored(vm: Vm) -> tuple[int, str | None]:
    return newest(vm), vm.xml.findtext("BACKUPS/BACKUP_CONFIG/LAST_INCREMENT_ID")


def _restored(_tables: Tables, vm: Vm) -> tuple[int, int, int]:
    return newest(vm), -1, -1


VERBS = {
    "backup": Verb(
        ("RUNNING", "POWEROFF"),
        method="one.vm.backup",
        arguments=lambda _tables, _vm: (VAULT, False),
        effect=lambda old, new: _stored(new) != _stored(old),
        needs_healthy_hosts=True,
        needs_admin=True,
    ),
    "backup-cancel": Verb(
        ("BACKUP", "BACKUP_POWEROFF"), method="one.vm.backupcancel", needs_admin=True
    ),
    "backup-mode": Verb(
        method="one.vm.updateconf",
        arguments=lambda _tables, _vm: ("BACKUP_CONFIG = [ FS_FREEZE = SUSPEND ]", 1),
    ),
    "restore": Verb(("POWEROFF",), method="one.vm.restore", arguments=_restored, needs_admin=True),
}


def _local(before: str, calls: str) -> Case:
    return Case(before, calls, storages=(LOCAL,))


_CHAIN = "create backup backup poweroff-hard"
CASES = {
    "backup": Case("create", "backup", _GUEST),
    "backup-increment": Case("create backup-mode backup", "backup", _GUEST),
    "backup-merged": _local(_CHAIN, "backup"),
    "backup-after-revert": _local("create snapshot-create backup snapshot-revert", "backup"),
    "backup-fails": _local("create failing-copies", "backup @discard"),
    "backup-cancelled": _local("create backup", "backup @linger backup-cancel"),
    "backup-interrupted": _local("create backup", "backup @capture 0.3s poweroff-hard"),
    "backup-reconfigured": _local("create backup", "backup @capture 0.3s backup-mode"),
    "backup-outlasts-vm": _local("create", "backup @linger terminate-hard"),
    "backup-restored-as-new": _local(_CHAIN, "image-restore"),
    "backup-deleted": _local(_CHAIN, "image-delete-newest"),
    "backup-restored": Case(_CHAIN, "restore"),
    "backup-restore-interrupted": _local(_CHAIN, "restore @restore 0.6s recover-failure @settle"),
}
