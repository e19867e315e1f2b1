"""Converts one of OpenNebula's VMs. It changes no other object, so it can run in any process.

``Uses`` collects the VM's images, leases and host, which the parent process updates afterwards. A
VM that cannot be managed here is reported as unsupported, and made read-only.
"""

from collections.abc import Iterator, Sequence
from itertools import starmap, zip_longest
from typing import NamedTuple

from oned.agent.protocol import tpm_setup
from oned.importing import bodies, fast_templates
from oned.importing.steps import history, placements, schedules, vm_attributes, vm_devices
from oned.importing.steps.backups import Backups
from oned.importing.steps.leases import Leases
from oned.importing.steps.vm_references import References
from oned.importing.steps.vm_uses import Uses, VmRows
from oned.importing.workspace import WAIT, Part, Workspace
from oned.model.calls.draft import Draft
from oned.model.vm_states import ACTIVE, State
from oned.resources.clusters import Cluster
from oned.resources.hosts.model import Host
from oned.resources.images import Image
from oned.resources.vms.adoption import imported, imported_hardware
from oned.resources.vms.backups import settings as backup_settings
from oned.resources.vms.capacity import demand
from oned.resources.vms.machine import firmware, hardware
from oned.resources.vms.model import Vm
from oned.resources.vms.storage import stored_files

_STEADY = (
    *(State.PENDING, State.HOLD, State.RUNNING, State.UNKNOWN, State.POWEROFF, State.SUSPENDED),
    *stored_files.STORED,
)
_STATES = {each.value: each for each in State}
_LIBVIRT = ".".join(map(str, tpm_setup.LIBVIRT_MIN))
_TPM_PROBLEM = f"Its swtpm needs libvirt {_LIBVIRT}, and rules where AppArmor confines it"
_TPM_ACTION = f"On Ubuntu, the TPM does not start without them. {tpm_setup.ALLOW}"
_RAW_TPM_PROBLEM = "Its TPM is in RAW, so its state is neither in its directory nor in its backups"
_RAW_TPM_ACTION = "Before its next boot here, replace that XML with the attribute TPM."
_LIVE_TPM_PROBLEM = "A guest that runs with a TPM, or is suspended, prevents the activation"
_SPICE_PROBLEM = "Its next boot has sound and USB redirection only if SPICE_OPTIONS is set"
_CHANGE = (
    "In OpenNebula, detach the device that has it, or change it with 'onevm updateconf'. If that"
    " cannot, use 'onedb update-body vm'."
)
_RECOVER = "Run 'onevm recover' in OpenNebula."


class Converted(NamedTuple):
    oid: int
    part: Part
    uses: Uses


class VmConverter:
    """Converts batches of VMs, with the lookup tables that workers inherit."""

    def __init__(
        self, space: Workspace, leases: Leases, backups: Backups, actions: schedules.Actions
    ) -> None:
        self._space = space
        self._leases = leases
        self._backups = backups
        self._actions = actions
        self._wild = space.staging.keys("vm_import")
        self._files = {it.source: it for it in space.held(Image).values() if it.is_file}

    def convert(self, batch: Sequence[VmRows], *, sees_ports: bool = False) -> list[Converted]:
        """Convert VMs, and return each one's SQL statements, problems and ``Uses``.

        Nothing is written. The new database is read only if ``sees_ports`` is set, to find free
        console ports. Otherwise every port seems free.

        All VMs take each stage together, which keeps its code in the processor's caches. One by
        one, a VM of ``benchmarks.importing`` takes 30 % more CPU time.
        """
        jobs = [(rows, self._space.branch(reads=sees_ports), Uses()) for rows in batch]
        for _ in zip_longest(*starmap(self._stages, jobs)):
            pass
        return [Converted(rows.oid, space.part(), uses) for rows, space, uses in jobs]

    def _stages(self, rows: VmRows, space: Workspace, uses: Uses) -> Iterator[None]:
        """Parse, check and store one VM in ``space``, fill ``uses``, and yield between the
        stages.
        """
        with space.reading(Vm.KIND.root, rows.oid):
            vm = _read(rows.body)
            yield
            space.checked(rows.oid, vm)
            yield
            vm.lcm_state = vm.lcm_state if vm.state == ACTIVE else 0
            draft = space.draft()
            uses.saved_disks = self._backups.link(space, vm)
            if is_done := vm.state == State.DONE.value[0]:
                vm.sched_actions = set()
            else:
                originals = self._check(space, vm)
            yield
            history.convert(space, draft, vm, rows.history)
            yield
            if not is_done:
                self._book_resources(space, draft, vm, uses)
            yield
            if not (is_done or vm.read_only):
                vm_devices.derive_nics(space, vm)
                vm_devices.report_changes(space, vm, originals)
            yield
            space.store(vm, draft)

    def _check(self, space: Workspace, vm: Vm) -> dict[str, list[vm_devices.Items]]:
        """Normalize the state and attributes of a VM that is not DONE, and report its problems.

        Return its disks and NICs as they were before missing and outdated items were set. Raise
        ``ValueError`` if its state needs a history record, and it has none.
        """
        _check_state(space, vm)
        state = vm.lifecycle_state
        if vm.record is None and (state.is_on_host or state in stored_files.STORED):
            raise ValueError("it has no history record")
        if vm.oid in self._wild:
            action = f"Release it with 'onevm recover --delete-db {vm.oid}'."
            space.unsupported(vm, "It is a wild VM that was imported from its host", action)
        vm.spec.remove("SECURITY_GROUP_RULE")  # Rules are rendered from the security groups.
        for fault in vm_attributes.normalize(vm, space.config.encrypted_attributes.get("VM", ())):
            if fault.is_refused:
                space.unsupported(vm, fault.text, _CHANGE)
            else:
                space.note(vm, fault.text, "The VM works without it.")
        for problem in vm_attributes.template_faults(vm.template, vectors=False):
            space.note(vm, f"In its USER_TEMPLATE, {problem}", "It is kept, but has no effect.")
        originals = vm_devices.listing(vm)
        imported.update(vm, space.view)
        for problem, action in imported.obstacles(vm, space.view):
            space.unsupported(vm, problem, action)
        if vm.record and hardware.section(vm, "GRAPHICS").get("TYPE") == "SPICE":
            space.note(vm, _SPICE_PROBLEM, "Copy it from vmm_exec_kvm.conf to the zone's template.")
        _check_tpm(space, vm)
        for problem in (
            () if vm.read_only else (*backup_settings.fall_back(vm), *backup_settings.notes(vm))
        ):
            space.note(vm, problem, "Check that its backup datastore has room for full backups.")
        return originals

    def _book_resources(self, space: Workspace, draft: Draft, vm: Vm, uses: Uses) -> None:
        """Record the images, leases, groups, host, scheduled actions and quota that a VM uses.

        Rows go to ``draft`` and ``space``, and claims on other objects to ``uses``. The VM becomes
        read-only if it needs something unsupported. A read-only VM is kept from the scheduler:
        RESCHED is cleared, and PENDING becomes HOLD.
        """
        state = vm.lifecycle_state
        References(space, draft, vm, uses).add(self._leases, self._files)
        placements.place(space, draft, vm, uses)
        schedules.store(space, vm, self._actions.get((Vm.KIND.root, vm.oid), []))
        if vm.read_only:  # The scheduler must skip it.
            vm.resched = 0
            vm.state = State.HOLD.value[0] if state is State.PENDING else vm.state
        space.charge(vm, demand.usage(draft.call, vm))


def _read(body: str) -> Vm:
    """Parse a VM's XML, and keep only its last history record."""
    parts = fast_templates.split(body)
    element = bodies.parse(parts.head + parts.tail if parts else body, Vm.KIND.root)
    record = history.detach_last(element)
    vm = bodies.build(Vm, element)
    vm.record = record
    if parts:
        vm.spec = parts.spec
        vm.template = parts.template
    return vm


def _check_tpm(space: Workspace, vm: Vm) -> None:
    """Report what a VM's TPM needs, also if it comes from RAW XML, its host or its cluster."""
    if firmware.tpm_model(vm):
        space.note(vm, _TPM_PROBLEM, _TPM_ACTION)
        return
    if imported_hardware.has_raw_tpm(vm):
        space.note(vm, _RAW_TPM_PROBLEM, _RAW_TPM_ACTION)
    elif _inherits_tpm(space, vm):
        space.note(vm, _TPM_PROBLEM, _TPM_ACTION)
    else:
        return
    if imported.has_memory(vm):  # Only its domain can tell, so the activation decides.
        space.note(vm, _LIVE_TPM_PROBLEM, "Power it off before the move.")


def _inherits_tpm(space: Workspace, vm: Vm) -> bool:
    """Return True if the VM's last host or cluster gives a TPM to VMs that name none."""
    if not vm.record or "TPM" in vm.spec:
        return False
    holders = space.held(Host).get(vm.record.hid), space.held(Cluster).get(vm.record.cid)
    tpms = (holder.template.vector("TPM") for holder in holders if holder)
    return any(tpm.get("MODEL") for tpm in tpms if tpm)


def _check_state(space: Workspace, vm: Vm) -> None:
    """Mark a VM in a transient or failed state as unsupported, and give it a stable state.

    The new state uses the same capacity and quota.
    """
    state = _STATES.get((vm.state, vm.lcm_state))
    if state in _STEADY:
        return
    if state and state.is_failure:
        space.unsupported(vm, f"It is in the state {state.name}", _RECOVER)
    else:
        name = state.name if state else f"{vm.state}/{vm.lcm_state}"
        space.unsupported(vm, f"It is in the transient state {name}", WAIT)
    steady = State.UNKNOWN if vm.state == ACTIVE else State.HOLD
    if state and state.exists and not state.counts_as_running:
        steady = State.POWEROFF if state.is_on_host else State.UNDEPLOYED
    vm.state, vm.lcm_state = steady.value
