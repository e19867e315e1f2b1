"""Decides which restore points KEEP_LAST keeps.

A *series* is the backups of one VM in one datastore that one job has made, or that no job has made.
A backup applies its KEEP_LAST to its own series only.
"""

from collections.abc import Sequence

from oned.resources.images import Image
from oned.resources.images.model import BACKUP_DISKS, BACKUP_MADE_BY
from oned.resources.vms.model import Vm
from oned.template import types


def job_of(image: Image, vm: Vm) -> int:
    """Return the ID of the job that has made a backup of ``vm``, or -1.

    A backup that does not record this counts as made by the job that lists the VM.
    """
    return types.Integer(-1).read(image.template.get(BACKUP_MADE_BY), vm.backups.job)


def points(image: Image) -> int:
    """Return the number of restore points in a backup."""
    return len(image.increments) or 1


def plan(series: Sequence[Image], keep: int) -> dict[int, int]:
    """Return how many restore points each image keeps, by ID. ``series`` has the newest first.

    The newest ``keep`` points stay, and so does the newest one of each disk that they lack.
    """
    kept = {}
    saved = dict[str, set[str]]()
    for image in series:
        disks = _disks(image)
        is_only = any(
            number not in saved or (identity and identity not in saved[number])
            for number, identity in disks.items()
        )
        kept[image.oid] = count = max(min(points(image), keep), int(is_only))
        keep = max(keep - count, 0)
        for number, identity in disks.items():
            saved.setdefault(number, set()).add(identity)
    return kept


def _disks(image: Image) -> dict[str, str]:
    """Return the identity of each disk in a backup by DISK_ID; "" where it is not recorded."""
    recorded = dict(pair.partition("=")[::2] for pair in image.template.get(BACKUP_DISKS).split())
    return {str(number): "" for number in image.backup_disk_ids} | recorded
