"""``one.vm.disksaveas``, which also copies the disks of a VM that is cloned or saved."""

from collections.abc import Mapping

from oned.agent.protocol import Result, Work
from oned.agent.protocol.disks import ChangeDisk, CopyDisks, CopyVerb, DiskCopy, Verb
from oned.model.calls import wording
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import internal_error
from oned.model.calls.registry import Registry, integer, string
from oned.model.vm_states import State
from oned.resources import images
from oned.resources.images import Image, creation, uefi_variables
from oned.resources.vms import lifecycle
from oned.resources.vms.backups import pauses
from oned.resources.vms.lifecycle import ABORT, COMMIT, COPY_SECONDS, Kind, Next, Run, step, work
from oned.resources.vms.machine import firmware
from oned.resources.vms.model import Vm
from oned.resources.vms.steps.hotplug import devices
from oned.resources.vms.steps.snapshots import methods
from oned.resources.vms.steps.snapshots.change import DiskChange
from oned.resources.vms.storage import disks, initial_variables, new_images, volumes
from oned.template import Vector

_STATE = {
    State.RUNNING: State.HOTPLUG_SAVEAS,
    State.POWEROFF: State.HOTPLUG_SAVEAS_POWEROFF,
    State.SUSPENDED: State.HOTPLUG_SAVEAS_SUSPENDED,
    State.UNDEPLOYED: State.HOTPLUG_SAVEAS_UNDEPLOYED,
    State.STOPPED: State.HOTPLUG_SAVEAS_STOPPED,
}


class SaveDiskAs(DiskChange):
    """Copy a disk or one of its snapshots to a new image, which is LOCKED meanwhile.

    Several disks, or a boot disk and the UEFI variables, are first captured at one instant.

    Attributes:
        queued: the other disks of a VM that is cloned or saved, each with its reserved image's ID.
    """

    KIND = Kind("disk-saveas", begins_in=tuple(_STATE))

    name: str
    image_type: str
    snapshot_id: int
    image_id: int = -1
    error: str = "The operation was interrupted"
    queued: tuple[tuple[int, int], ...] = ()

    def begin(self, run: Run) -> Next:
        """Validate the disk, create the new image in state LOCKED, and continue with the copy.

        If the caller has already created the image (``image_id``), only continue with the copy.
        """
        if self.image_id >= 0:
            return self._first_step(run)
        disk = devices.find(run.vm, "DISK", self.disk_id)
        tree = self.tree(run)
        if disk is None:
            raise internal_error("Cannot use DISK. DISK does not exist.")
        if "IMAGE_ID" not in disk:
            raise internal_error("Cannot use DISK. DISK does not have a valid IMAGE_ID.")
        if self.snapshot_id not in (-1, *tree.ids):
            raise internal_error("Cannot use DISK. Snapshot does not exist.")
        size_mb = int(disk["SIZE"]) if self.snapshot_id < 0 else tree.get(self.snapshot_id).size
        image = creation.reserve_for_disk(
            run.draft, int(disk["IMAGE_ID"]), self.name, self.image_type, size_mb
        )
        self.image_id = _described(image, run.vm, disk).oid
        return self._first_step(run)

    def _first_step(self, run: Run) -> Next:
        """Choose ``capture`` if several things must be of one instant, or else ``export``."""
        is_several = self.queued or self._boot_disk(run) is not None
        return self.capture if is_several else self.export

    @property
    def _image_ids(self) -> dict[int, int]:
        """The IDs of the unfinished images, by DISK_ID."""
        return {self.disk_id: self.image_id, **dict(self.queued)}

    def _boot_disk(self, run: Run) -> Vector | None:
        """Return the VM's boot disk if it is being copied and the VM has UEFI, or else None."""
        if not firmware.variables_file(run.vm):
            return None
        disk = initial_variables.boot_disk(run.call, run.vm)
        return disk if disk is not None and int(disk["DISK_ID"]) in self._image_ids else None

    def _order_for_all(self, run: Run, action: CopyVerb) -> CopyDisks:
        """Build the work for an action on all copied disks and their new images."""
        call = run.call
        image_ids = self._image_ids
        copies = []
        for disk in run.vm.spec.vectors("DISK"):
            if (image_id := image_ids.get(int(disk["DISK_ID"]))) is None:
                continue
            image = images.location(call, run.draft.edit(Image, image_id))
            copy = DiskCopy(disk=volumes.reference(call, disk), device="", image=image)
            if self.snapshot_id >= 0:
                copy["snapshot"] = self.snapshot_id
            elif run.began_in is State.RUNNING and not disks.is_read_only(disk):
                copy["device"] = disk["TARGET"]
            copies.append(copy)
        return CopyDisks(
            action=action,
            machine=work.machine(call, run.vm),
            copies=copies,
            variables_file=firmware.variables_file(run.vm),
            is_live=run.began_in is State.RUNNING,
        )

    @step(_STATE, seconds=COPY_SECONDS)
    def capture(self, run: Run) -> Work:
        """Capture the disks and the UEFI variables at one instant."""
        return self._order_for_all(run, "capture-disks")

    @capture.result
    def captured(self, run: Run, result: Result) -> Next:
        """Give the boot disk's new image the UEFI variables, and continue with ``publish``.

        A VM without variables passes on those of its own image. After an error, remember its
        message, and continue with ``discard``.
        """
        if result["outcome"] != "done":
            self.error = result["message"]
            return self.discard
        if (disk := self._boot_disk(run)) is not None:
            image_id = self._image_ids[int(disk["DISK_ID"])]
            if packed := result.get("details", {}).get("variables"):
                uefi_variables.store(run.draft, image_id, firmware.variables_kind(run.vm), packed)
            else:
                uefi_variables.copy(run.draft, int(disk["IMAGE_ID"]), image_id)
        return self.publish

    @step(_STATE, seconds=COPY_SECONDS)
    def publish(self, run: Run) -> Work:
        """Copy the captured disks to the new images."""
        return self._order_for_all(run, "export-disks")

    @publish.result
    def published(self, _run: Run, result: Result) -> Next:
        """Commit, or after an error remember its message and continue with ``discard``."""
        if result["outcome"] == "done":
            return COMMIT
        self.error = result["message"]
        return self.discard

    @step(None, seconds=COPY_SECONDS)
    def discard(self, run: Run) -> Work:
        """End the capture, and delete its temporary data."""
        return self._order_for_all(run, "discard-exports")

    @discard.result
    def discarded(self, _run: Run, result: Result) -> Next:
        """Abort, or repeat ``discard`` if the host has not run it to its end."""
        return ABORT if result["outcome"] in ("done", "failed") else self.discard

    def recover(self, run: Run, *, success: bool) -> Next:
        """Repeat the current step, or without ``success`` continue with the one that cleans up."""
        if success or run.step in (self.export.name, self.settle.name):
            return super().recover(run, success=success)
        return self.discard

    def order(self, run: Run, action: Verb, snapshot: int = -1) -> ChangeDisk:
        """Build the work for an action on the disk, with the location of the new image added."""
        image = images.location(run.call, run.draft.edit(Image, self.image_id))
        return {**super().order(run, action, snapshot), "image": image}

    @step(_STATE, seconds=COPY_SECONDS)
    def export(self, run: Run) -> Work:
        """Copy the disk to the new image's datastore. A running guest keeps running."""
        return self.order(run, "export-disk", self.snapshot_id)

    @export.result
    def exported(self, run: Run, result: Result) -> Next:
        """Commit, or after an error remember its message and continue with ``settle``.

        A stored operation may be in this step with further disks ``queued``. Then make this image
        ready, and repeat ``export`` for the next.
        """
        if result["outcome"] == "done" and self.queued:
            _make_ready(run, self.image_id)
            self.disk_id, self.image_id = self.queued[0]
            self.queued = self.queued[1:]
            return self.export
        self.error = result["message"]
        return self.after(result)

    def commit(self, run: Run) -> State:
        """Mark the new images as ready, and return the state that the VM began in."""
        for image_id in self._image_ids.values():
            _make_ready(run, image_id)
        return run.began_in

    def abort(self, run: Run) -> State:
        """Mark the unfinished images as failed, and return the state that the VM began in."""
        for disk_id, oid in self._image_ids.items():
            problem = f"Error saving disk {disk_id} of VM {run.vm.oid}: {self.error}"
            image = run.draft.edit(Image, oid)
            image.fs = image.format = ""
            image.fail(problem, run.call.now)
        return run.began_in


def _make_ready(run: Run, image_id: int) -> None:
    """Mark an image that was just written as ready, and set its modification time."""
    image = run.draft.edit(Image, image_id)
    image.fs = ""
    image.modtime = run.call.now
    image.make_ready()


def _described(image: Image, vm: Vm, disk: Mapping[str, str]) -> Image:
    """Set a new image's format, SAVED_VM_ID and SAVED_DISK_ID from its source disk, and return
    it.
    """
    if not image.backend.only_format:
        image.format = disk.get("FORMAT") or image.format  # An imported disk may have its own.
    image.template.set("SAVED_VM_ID", str(vm.oid))
    image.template.set("SAVED_DISK_ID", disk["DISK_ID"])
    return image


def copied_disks(vm: Vm) -> list[Vector]:
    """Return the disks whose data a copy of the VM gets: all but CD-ROMs and volatile disks.

    The copy shares the CD-ROMs, and gets empty volatile disks.
    """
    return [it for it in vm.spec.vectors("DISK") if "IMAGE_ID" in it and not disks.is_cdrom(it)]


def caveats(vm: Vm) -> list[str]:
    """Return what a user should know before copying a whole VM, as sentences."""
    notes = pauses.notes_on_copy(vm, copied_disks(vm))
    if firmware.tpm_model(vm):
        notes.append(
            "The copy gets a new TPM. Disks that are sealed to the old one, as with BitLocker,"
            " need their recovery key."
        )
    return notes


def save_all(draft: Draft, vm: Vm, name: str, *, persistent: bool) -> dict[int, int]:
    """Begin to copy a VM's disks to new images of the caller, and return the image IDs by DISK_ID.

    CD-ROMs and volatile disks are not copied. The images' names are derived from ``name``.
    """
    copies = {}
    for disk in copied_disks(vm):
        number, original, size_mb = (int(disk[key]) for key in ("DISK_ID", "IMAGE_ID", "SIZE"))
        image_name = new_images.free_name(draft.call, name, disk["DISK_ID"])
        image = creation.reserve_for_disk(
            draft, original, image_name, "", size_mb, persistent=persistent
        )
        copies[number] = _described(image, vm, disk).oid
    if copies:
        (disk_id, image_id), *queued = copies.items()
        lifecycle.start(draft, vm, SaveDiskAs(disk_id, "", "", -1, image_id, queued=tuple(queued)))
    return copies


def register(registry: Registry) -> None:
    summary = "Copy a disk or its snapshot to a new image; also needs CREATE IMAGE, USE DATASTORE"
    parameters = integer("disk_id"), string("name"), string("type"), integer("snapshot_id")
    methods.declare(registry, "disksaveas", _save, summary, *parameters)


def _save(  # noqa: PLR0917
    call: Call, oid: int, disk_id: int, name: str, image_type: str, snapshot_id: int
) -> int:
    """Begin to copy a disk or its snapshot (-1 for none) to a new image, and return the image's
    ID.
    """
    call.load_authorized(Vm, oid, lifecycle.right(call, "disk-saveas"))
    operation = SaveDiskAs(disk_id, name, image_type, snapshot_id)
    with Draft(call) as draft:
        vm = draft.edit(Vm, oid)
        if not lifecycle.accepts(draft, vm, operation):
            raise internal_error(
                "VM has to be RUNNING, POWEROFF or SUSPENDED to save disks.",
                reason=wording.in_state(vm.lifecycle_state.name),
            )
        lifecycle.start(draft, vm, operation)
    return operation.image_id
