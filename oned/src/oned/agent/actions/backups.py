"""The actions of backups and restores. ``oned.agent.protocol.backups`` has their work types."""

from __future__ import annotations

from posixpath import dirname

from oned.agent import storage
from oned.agent.backups import capture, restoring, transfer
from oned.agent.execution.action import Action
from oned.agent.protocol.backups import Capture, RestoreDisks, Store


def _of_capture(work: Capture) -> list[str]:
    """Return the datastore directories that must be reachable to copy a VM's disks."""
    return storage.mounts(work["machine"], [source["disk"] for source in work["disks"]])


def _of_restore(work: RestoreDisks) -> list[str]:
    """Return the datastore directories that must be reachable to restore a VM's disks."""
    return storage.mounts(work["machine"], work["disks"])


def _of_staging(work: Store) -> list[str]:
    """Return the parent of the backup's staging directory, which must be reachable."""
    return [dirname(work["staging"])]


ACTIONS = {
    "capture": Action(capture.capture, _of_capture),
    "discard-capture": Action(capture.discard, _of_capture),
    "await-backup": Action(capture.wait),
    "store-backup": Action(transfer.store, _of_staging),
    "discard-backup": Action(transfer.discard, _of_staging),
    "merge-backups": Action(transfer.merge, _of_staging),
    "delete-backups": Action(transfer.delete),
    "restore-disks": Action(restoring.restore_disks, _of_restore),
    "settle-restore": Action(restoring.settle, _of_restore),
    "restore-image": Action(restoring.restore_image, lambda work: [dirname(work["path"])]),
}
