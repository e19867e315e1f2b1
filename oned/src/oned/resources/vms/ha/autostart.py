"""Boots guests after their host has rebooted.

The host's boot ID distinguishes that from a guest's own shutdown.
"""

from oned.model import comparison
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.comparison import Standing
from oned.model.vm_states import State
from oned.resources.hosts.model import Host
from oned.resources.hosts.records import BOOTS, Boot
from oned.resources.notifications import incidents
from oned.resources.vms import lifecycle
from oned.resources.vms.attributes.availability import AUTOSTART
from oned.resources.vms.ha import policy
from oned.resources.vms.history import transitions
from oned.resources.vms.lifecycle import engine, store
from oned.resources.vms.lifecycle.declaration import is_idle
from oned.resources.vms.model import Vm
from oned.resources.vms.steps.power import UP


def candidates(call: Call, host_id: int, boot_id: str) -> list[int] | None:
    """Return the IDs of the VMs that may need starting, given the ``boot_id`` that a host reports.

    Returns:
        All of the host's VMs if ``boot_id`` differs from the stored one, and [] if none is stored
        yet. None if ``boot_id`` need not be stored, because it is unchanged.
    """
    known = BOOTS.get(call.reader, host_id)
    if known and known.boot_id == boot_id:
        return None
    return sorted(call.load(Host, host_id).vms) if known else []


def start(call: Call, oid: int, host_id: int) -> None:
    """Begin to boot the VM ``oid`` after its host has rebooted, unless its AUTOSTART is NO.

    AUTOSTART defaults to NO if the VM's HA_POLICY is NONE, and otherwise to YES. YES restarts a
    guest that was running, and ALWAYS also starts a powered-off or suspended one. If an operation
    is under way, the restart follows it, provided that the guest should run afterwards. A VM is
    skipped if it has left the host, or was found to differ after a restore of the zone.

    Raises:
        Failure: starting the VM would exceed a quota, or another zone may be running it.
    """
    vm = call.load(Vm, oid)
    draft = Draft(call)
    if not vm.lifecycle_state.is_on_host or vm.current_history.hid != host_id:
        return
    # After a restore, a VM that is not yet verified may proceed: its boot order is held back until
    # it is.
    if comparison.standing(call.reader, oid) in (Standing.DIFFERS, Standing.ENDED):
        return
    default = "NO" if policy.of(call, vm) == policy.NONE else "YES"
    if (mode := AUTOSTART.read(vm.template.get("AUTOSTART"), default)) == "NO":
        return
    policy.check_no_takeover(call)
    cause = f"host {vm.current_history.hostname} has rebooted"
    with (
        draft,
        store.editing(draft, draft.update(vm)) as run,
        engine.transition(run, cause, check=True),
    ):
        if not is_idle(run):
            # The journal may report a boot as done that happened before the host's own.
            is_booting = run.state.name.startswith("BOOT") and run.awaited is not None
            engine.restart_afterwards(run, is_booting=is_booting)
        elif run.state in UP:
            engine.impose(run, lifecycle.create("restart"))
            incidents.record(draft, incidents.RESTARTED, oid, f"VM {oid} restarts, since {cause}")
        elif (mode, run.state) == ("ALWAYS", State.POWEROFF):
            engine.impose(run, lifecycle.create("restart"))
        elif (mode, run.state) == ("ALWAYS", State.SUSPENDED):
            engine.impose(run, lifecycle.create("restore"))


def explain(call: Call, oid: int, reason: str) -> None:
    """Write the reason why a VM could not be started into its ERROR and its log."""
    with Draft(call) as draft:
        transitions.explain(draft, draft.edit(Vm, oid), "ERROR", f"AUTOSTART: {reason}")


def record(call: Call, host_id: int, boot_id: str) -> None:
    """Store a host's current boot ID."""
    with Draft(call) as draft:
        draft.put(BOOTS, Boot(call.load(Host, host_id).oid, boot_id))
