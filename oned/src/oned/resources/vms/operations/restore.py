"""Overwrites a VM's disks with a backup, for ``one.vm.restore``."""

from typing import Literal

from oned.agent.protocol import Result, Work
from oned.agent.protocol.backups import RestoreDisks
from oned.model.calls.call import Call
from oned.model.calls.failures import Failure, action_error
from oned.model.calls.registry import Registry, integer
from oned.model.pools import xml
from oned.model.tables.orders import DUMMY
from oned.model.vm_states import State
from oned.resources.images import Image, backups
from oned.resources.vms.backups import contents, firmware_state, settings
from oned.resources.vms.lifecycle import ABORT, COMMIT, Kind, Next, Operation, Run, step, work
from oned.resources.vms.machine import firmware
from oned.resources.vms.operations.backup import COPY_SECONDS
from oned.resources.vms.steps.hotplug import devices
from oned.resources.vms.steps.snapshots import checks, methods
from oned.resources.vms.storage import volumes
from oned.template import Vector

_HISTORY_ACTION = 60
_AS_IMAGE = "Restore the backup as a new template to get that disk as an image."


class RestoreBackup(Operation):
    """Give the disks the content of a backup. They keep their size and their snapshots."""

    KIND = Kind("backup-restore", begins_in=(State.POWEROFF,))

    image_id: int
    increment_id: int
    disk_ids: list[int]
    """Empty for all that the backup has, until the operation begins."""
    with_firmware: bool = False
    """The UEFI variables and the TPM's state are restored too."""

    def begin(self, run: Run) -> Next:
        """Choose and validate the increment and the disks, and continue with ``restore``.

        The VM's next backup will be a full one.
        """
        vm = run.vm
        image = backups.load_readable(run.call, self.image_id, self.increment_id)
        if backups.is_dummy(image) and vm.current_history.vm_mad != DUMMY:
            raise action_error(f"Backup {image.oid} is from a dummy host, and has no data")
        self.increment_id = backups.chain(image, self.increment_id)[-1]["id"]
        # Older versions of OpenNebula did not record the disks.
        saved = image.backup_disk_ids or settings.ids(settings.selected(vm))
        is_chosen = bool(self.disk_ids)
        present = saved & settings.ids(vm.spec.vectors("DISK"))
        self.disk_ids = self.disk_ids or sorted(present or saved)
        for number in () if is_chosen else sorted(saved.difference(self.disk_ids)):
            run.call.warn(f"Disk {number} was detached, and is left out. {_AS_IMAGE}")
        writable = settings.ids(settings.eligible(vm))
        for number in self.disk_ids:
            if devices.find(vm, "DISK", number) is None:
                raise action_error(
                    f"VM disk does not exist: {number}. {_AS_IMAGE}",
                    attribute="DISK_ID",
                )
            if number not in saved & writable:
                raise action_error(
                    f"Cannot restore disk {number}, it is not part of the backup",
                    attribute="DISK_ID",
                )
        for disk in self._disks(run):
            checks.image_rights(run, disk)
        checks.no_system_snapshots(vm, "restore a backup")
        self._check_identity(run, image, is_chosen=is_chosen)
        self.with_firmware = not is_chosen and firmware_state.goes_with(run.call, vm, self.disk_ids)
        if firmware.state_files(vm) and not self.with_firmware:
            run.call.warn("Only disks are restored. The VM keeps its UEFI variables and any TPM.")
        if "TPM" in vm.spec and not firmware.tpm_model(vm):
            run.warn(
                "The VM's TPM is turned off. If the backup has one, add a TPM with"
                " 'onevm updateconf', and restore again."
            )
        run.split_record(_HISTORY_ACTION)
        vm.backups = vm.backups.without_chain()
        return self.restore

    @step(State.RESTORE, seconds=COPY_SECONDS)
    def restore(self, run: Run) -> Work:
        """Fetch the backup, and replace the disks once all of them are complete."""
        return self._order(run, "restore-disks")

    @restore.result
    def restored(self, run: Run, result: Result) -> Next:
        """Commit on success, and otherwise have the host clean up.

        If the backup's UEFI variables or TPM state could not be used, set the VM's ERROR.
        """
        if reasons := result.get("details", {}).get("unrestored"):
            run.error(xml.printable(f"RESTORE: The disks are restored. {reasons}"))
        return COMMIT if result["outcome"] == "done" else self.settle

    @step(None, seconds=COPY_SECONDS)
    def settle(self, run: Run) -> Work:
        """After an error or `recover --failure`: delete the copies, and undo overwrites."""
        return self._order(run, "settle-restore")

    @settle.result
    def settled(self, _run: Run, result: Result) -> Next:
        """Abort once the clean-up has ended, or repeat it if it was interrupted."""
        return ABORT if result["outcome"] in ("done", "failed") else self.settle

    def recover(self, run: Run, *, success: bool) -> Next:
        """Repeat the current step for ``--success``, or continue with the clean-up step ``settle``.

        The restore is never skipped: it counts as done only when the host confirms it.
        """
        return self.retry(run) if success else self.settle

    def _check_identity(self, run: Run, image: Image, *, is_chosen: bool) -> None:
        """Raise ``Failure`` unless the backup was taken from the disks that it would overwrite.

        If the caller has named the disk by its ID (``is_chosen``), only log a warning.
        """
        try:
            difference = contents.difference(
                run.call, image, self.increment_id, run.vm, self._disks(run)
            )
        except Failure as failure:
            difference = failure.text
        if difference and not is_chosen:
            raise action_error(
                f"{difference}. To overwrite a disk anyway, give its --disk-id",
                attribute="DISK_ID",
                reason=f"{difference}. To overwrite a disk anyway, choose it alone",
            )
        if difference:
            run.log("W", f"{difference}. Disk {self.disk_ids[0]} is overwritten as requested")

    def _disks(self, run: Run) -> list[Vector]:
        """Return the VM's disks that are being restored."""
        return [it for it in run.vm.spec.vectors("DISK") if int(it["DISK_ID"]) in self.disk_ids]

    def _order(self, run: Run, action: Literal["restore-disks", "settle-restore"]) -> Work:
        """Build the host's work that restores the disks, or cleans up after a failed restore."""
        call = run.call
        image = run.call.view(Image, self.image_id)
        order = RestoreDisks(
            action=action,
            machine=work.machine(call, run.vm),
            disks=[volumes.reference(call, disk) for disk in self._disks(run)],
            repository=backups.repository(call, image),
            chain=backups.chain(image, self.increment_id),
        )
        if self.with_firmware:
            firmware_state.include(run.vm, order)
        return order


def register(registry: Registry) -> None:
    registry.write(
        "one.vm.restore",
        _restore,
        *map(integer, ("id", "image_id", "increment_id", "disk_id")),
        rights=("ADMIN VM",),
        summary="Restore a VM that is off; also needs USE IMAGE. -1 is the last, or all disks",
    )


def _restore(call: Call, oid: int, image_id: int, increment_id: int, disk_id: int) -> int:
    """Begin to overwrite the disks of VM ``oid`` with the backup ``image_id``, and return ``oid``.

    An ``increment_id`` of -1 means the last increment, and a ``disk_id`` of -1 all disks in the
    backup.
    """
    operation = RestoreBackup(image_id, increment_id, [] if disk_id == -1 else [disk_id])
    return methods.start(call, oid, "restore", operation, "It must be in poweroff to restore")
