"""Adds, changes or removes the TPM of an existing VM, for ``updateconf``.

A TPM may hold the keys of the guest's disks, so only ``TPM = [ MODEL = NO ]`` removes one.
OpenNebula's clients omit TPM, or send it empty.
"""

from dataclasses import replace

from oned.model.calls.failures import action_error
from oned.model.common import checks, verbs
from oned.model.vm_states import State
from oned.resources.hosts.model import Host
from oned.resources.vms import attributes, software
from oned.resources.vms.domain import uefi
from oned.resources.vms.lifecycle import Run
from oned.resources.vms.machine import firmware
from oned.resources.vms.model import Vm
from oned.template import Template, Vector

_OFF = (State.PENDING, State.HOLD, State.CLONING, State.POWEROFF, State.UNDEPLOYED)


def apply(run: Run, given: Template) -> None:
    """Give ``run.vm`` the TPM of ``given``, unless that is missing, empty or the present one.

    Raises ``Failure`` and changes nothing if the TPM is invalid or restricted, or if the VM is not
    off, has system snapshots, or could not boot on its host with the TPM.
    """
    vm = run.vm
    wanted = Template.stored(attribute for attribute in given if attribute.name == "TPM")
    run.warn(*attributes.validate(replace(vm, template=wanted), Template()))
    items = checks.given(attributes.items("TPM", wanted.vector("TPM") or {}))
    if not items:
        return
    changed = replace(vm, spec=vm.spec.copy())
    changed.spec.set("TPM", Vector(items))
    uefi.check(run.call, changed)
    model = firmware.tpm_model(changed)
    # Before the first deployment, even NO has an effect: it overrides a host's default.
    if model == firmware.tpm_model(vm) and (vm.record or "TPM" in vm.spec):
        return
    verbs.check_restricted_over(run.call, Vm.KIND, wanted, vm.spec)
    if run.state not in _OFF:
        raise action_error("The TPM can change only while the VM is off. Power it off first")
    if "SNAPSHOT" in vm.spec:
        raise action_error("A VM with a TPM cannot have system snapshots. Delete them first")
    if model and run.state.is_on_host:
        software.check(run.call, changed, run.call.view(Host, vm.current_history.hid))
    if not model and vm.record:
        run.warn("Without the TPM, disks that are sealed to it need their recovery key")
    vm.spec.set("TPM", Vector(items))
