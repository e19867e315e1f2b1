"""Removes references to a deleted device or snapshot, before another one gets its ID."""

import re
from collections.abc import Callable, Collection

from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure
from oned.model.common import checks
from oned.resources.settings import backup_settings
from oned.resources.vms.attributes.schedules import SNAPSHOT_ACTIONS
from oned.resources.vms.history import transitions
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm
from oned.resources.vms.schedules import reading
from oned.resources.vms.schedules.model import SCHEDULES, Repeat, ScheduledAction
from oned.template import Vector
from oned.template.types import bare


def forget_disk(draft: Draft, vm: Vm, number: int, *, is_new: bool = False) -> None:
    """Remove disk ``number`` from OS/BOOT and DISK_IDS, and delete its pending scheduled actions.

    Call this for a removed disk, and with ``is_new`` before adding one, because the VM may still
    refer to a former disk with that ID. A new disk keeps a snapshot that was scheduled for it in
    advance.
    """

    def is_outdated(action: ScheduledAction) -> bool:
        """Return True if the scheduled action refers to disk ``number``, and must be deleted.

        With ``is_new``, a disk-snapshot-create that has never run is kept, since it is meant for
        the new disk.
        """
        is_ahead = is_new and action.action == "disk-snapshot-create" and action.done < 0
        return _arguments(action).get("disk_id") == number and not is_ahead

    _forget_boot(draft, vm, "disk", number)
    _forget_selection(draft, vm, number)
    _cancel(draft, vm, is_outdated, f"its disk {number} was detached")


def forget_nic(draft: Draft, vm: Vm, number: int) -> None:
    """Remove the NIC ID ``number`` from OS/BOOT, after a detach or before the ID is reused."""
    _forget_boot(draft, vm, "nic", number)


def forget_snapshots(draft: Draft, vm: Vm, ids: Collection[int], disk: int | None = None) -> None:
    """Delete the pending one-time scheduled actions that name the deleted snapshots ``ids``.

    ``disk`` is None for system snapshots. Repeated actions stay, because they rely on the reuse of
    IDs.
    """

    def is_outdated(action: ScheduledAction) -> bool:
        """Return True for a one-time action on one of the deleted snapshots."""
        named = _arguments(action)
        is_meant = named.get("disk_id") == disk and named.get("snapshot_id") in ids
        return is_meant and action.period == Repeat.NONE

    _cancel(draft, vm, is_outdated, "its snapshot was deleted")


def _forget_boot(draft: Draft, vm: Vm, kind: str, number: int) -> None:
    """Remove a device, such as ``disk1``, from the VM's OS/BOOT, and log a warning if it was
    there.
    """
    system = hardware.section(vm, "OS")
    names = bare(system.get("BOOT", "")).replace(",", " ").split()
    kept = [it for it in names if not re.fullmatch(f"{kind}0*{number}", it.lower())]
    if kept != names:
        vm.spec.set("OS", Vector(checks.given({**system, "BOOT": ",".join(kept)})))
        transitions.log(draft, vm, "W", f"OS/BOOT no longer has the detached {kind}{number}")


def _forget_selection(draft: Draft, vm: Vm, number: int) -> None:
    """Remove the disk ID ``number`` from BACKUP_CONFIG/DISK_IDS, and warn in the VM's log.

    Without its last disk the list is empty, which selects all disks.
    """
    if number not in vm.backups.disk_ids:
        return
    kept = tuple(it for it in vm.backups.disk_ids if it != number)
    text = backup_settings.DISK_IDS.format(kept)
    vm.backups = vm.backups.configured(DISK_IDS=text)
    message = f"BACKUP_CONFIG/DISK_IDS is now {text or 'all disks'}: disk {number} was detached"
    transitions.log(draft, vm, "W", message)


def _cancel(
    draft: Draft, vm: Vm, is_outdated: Callable[[ScheduledAction], bool], reason: str
) -> None:
    """Delete the VM's pending scheduled actions that ``is_outdated`` selects, and log
    ``reason``.
    """
    for action in draft.find(SCHEDULES, vm=vm.oid) if vm.sched_actions else ():
        if action.is_pending and is_outdated(action):
            vm.sched_actions -= {action.id}
            draft.delete(SCHEDULES, vm.oid, action.id)
            title = f"scheduled action {action.id} ({action.action})"
            transitions.log(draft, vm, "W", f"{title} is deleted: {reason}")


def _arguments(action: ScheduledAction) -> dict[str, int | str]:
    """Return the arguments of a snapshot action by name; {} for another or a malformed action."""
    try:
        _, (_, *values) = reading.api_call(action)
    except Failure:  # An imported action may have any ARGS. It never runs.
        return {}
    return dict(zip(SNAPSHOT_ACTIONS.get(action.action, ()), values, strict=False))
