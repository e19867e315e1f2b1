"""Gives a new VM the TPM of the backup that its boot disk was restored from.

A TPM is an identity and holds keys. So one VM at a time gets it from a restore, and only a VM of
the backup's owner or of the user who restored it.
"""

from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.vm_states import State
from oned.resources.images import saved_tpms
from oned.resources.images.saved_tpms import TPMS, SavedTpm
from oned.resources.vms.machine import firmware
from oned.resources.vms.model import Vm
from oned.resources.vms.storage import initial_variables

NEW_TPM = "Disks that are sealed to the old TPM need their recovery key."


def claim(draft: Draft, vm: Vm) -> list[str]:
    """Record a new VM as the holder of its boot image's TPM, if the VM may have it.

    Returns:
        A warning that says which TPM the VM gets, or [] if the VM or the image has none.
    """
    call = draft.call
    disk = initial_variables.boot_disk(call, vm) if firmware.tpm_model(vm) else None
    if disk is None or not (saved := saved_tpms.load(draft, int(disk["IMAGE_ID"]))):
        return []
    if vm.uid not in (saved.owner, saved.restorer):
        return [f"The VM gets a new TPM, because the restored one is another user's. {NEW_TPM}"]
    for row in (saved, *TPMS.find(call.reader, restored_image=saved.restored_image)):
        holder = Vm.load(call.reader, row.holder)
        if holder and holder.lifecycle_state is not State.DONE:
            return [
                f"The VM gets a new TPM, because VM {holder.oid} has the restored one. {NEW_TPM}"
            ]
    draft.put(TPMS, saved._replace(holder=vm.oid))
    return [f"The VM gets the TPM of VM {saved.saved_vm}, with its keys, from a backup."]


def held_by(call: Call, vm: Vm) -> SavedTpm | None:
    """Return the restored TPM that the VM was created with, or None."""
    if not firmware.tpm_model(vm):
        return None
    return next(iter(TPMS.find(call.reader, holder=vm.oid)), None)
