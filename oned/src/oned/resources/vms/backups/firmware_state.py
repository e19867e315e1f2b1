"""Decides what backups and restores do with a VM's UEFI variables and TPM state."""

from collections.abc import Collection, Mapping

from oned.agent.protocol.backups import Capture, RestoreDisks
from oned.agent.protocol.firmware import FIRMWARE, UNREADABLE_TPM, SavedFirmware
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.resources.images import Image, backups, uefi_variables
from oned.resources.images.saved_tpms import TPMS, SavedTpm
from oned.resources.vms.backups import encryption
from oned.resources.vms.backups.blueprint import Saved
from oned.resources.vms.machine import firmware
from oned.resources.vms.model import Vm
from oned.resources.vms.storage import initial_variables
from oned.resources.vms.storage.initial_tpm import NEW_TPM


def include(vm: Vm, work: Capture | RestoreDisks) -> None:
    """Change ``work`` to cover the VM's state, if it has any."""
    if firmware.state_files(vm):
        work["variables_kind"] = firmware.variables_kind(vm)
        if firmware.tpm_model(vm):
            work["tpm_of"] = vm.oid


def goes_with(call: Call, vm: Vm, disk_ids: Collection[int]) -> bool:
    """Return True if the VM has state, and restoring these disks must restore it too.

    An older TPM could lock out a system whose boot disk stays as it is.
    """
    if not firmware.state_files(vm):
        return False
    disk = initial_variables.boot_disk(call, vm)
    return disk is None or int(disk["DISK_ID"]) in disk_ids


def give_to_image(
    draft: Draft, backup: Image, saved: Saved, image_ids: Mapping[int, int], *, with_tpm: bool
) -> list[str]:
    """Store a backup's variables, and with ``with_tpm`` its TPM, beside the boot disk's new image.

    ``image_ids`` has the new images by DISK_ID. Returns warnings for the caller.
    """
    vm = saved.vm
    disk = initial_variables.boot_disk(draft.call, vm)
    # A system on a volatile disk gets an image only now.
    disk_id = int(disk["DISK_ID"]) if disk else min(image_ids, default=-1)
    if disk_id not in image_ids:
        return []
    notes = []
    state = SavedFirmware()
    try:
        if saved.firmware is not None:
            state = SavedFirmware.parse(saved.firmware)
    except ValueError:
        notes.append(f"The backup's {FIRMWARE} is damaged or too large.")
    uefi_variables.store(draft, image_ids[disk_id], state.variables_kind, [state.variables])
    if firmware.variables_kind(vm) and not state.variables:
        notes.append("The backup has no UEFI variables, so the guest may lack its boot entry.")
    if firmware.tpm_model(vm) or state.tpm:
        if with_tpm:
            notes.append(_store_tpm(draft, backup, image_ids[disk_id], state.tpm))
        else:
            notes.append(f"A single disk is restored without the TPM. {NEW_TPM}")
    return notes


def _store_tpm(draft: Draft, backup: Image, image_id: int, encrypted: str) -> str:
    """Store a backup's TPM beside an image, if it is readable and the caller may have it.

    Return a warning that says which TPM new VMs will get.
    """
    caller = draft.call.caller
    saved_vm = backups.saved_vm(backup)
    if not encrypted:
        reason = "The backup has no TPM state"
    elif not (caller.is_admin or caller.uid == backup.uid):
        reason = "The backup is another user's"
    elif not encryption.can_decrypt_tpm(draft.call, saved_vm, encrypted):
        reason = UNREADABLE_TPM
    else:
        row = SavedTpm(image_id, image_id, saved_vm, backup.uid, caller.uid, -1, encrypted)
        draft.put(TPMS, row)
        users = " or ".join(dict.fromkeys((backup.uname, caller.uname)))
        return f"The first VM of {users} gets the TPM of VM {saved_vm}, and others get a new one."
    return f"{reason}, so VMs get a new TPM. {NEW_TPM}"
