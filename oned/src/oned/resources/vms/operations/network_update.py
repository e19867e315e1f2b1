"""Gives a VM the current settings of one of its networks."""

from oned.agent.protocol import Result, Work
from oned.agent.protocol.devices import Relink
from oned.agent.protocol.links import Uplink
from oned.config.restricted import BANDWIDTH_LIMITS
from oned.model import comparison
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure
from oned.model.comparison import Standing
from oned.model.vm_states import State
from oned.resources.networks import Network, bandwidth, filtering, links, trunks, updates
from oned.resources.networks.updates import ERROR, MARKS, REGROUP, UPDATED, UPDATING
from oned.resources.vms import lifecycle
from oned.resources.vms.contextualization import network_settings
from oned.resources.vms.history import transitions
from oned.resources.vms.lifecycle import ABORT, COMMIT, Kind, Next, Operation, Run, step, work
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm
from oned.resources.vms.network import nic_filters, nic_groups, nic_links, nics, own_links
from oned.resources.vms.steps.teardown import UNPLACED
from oned.resources.vms.storage import stored_files
from oned.template import Vector

_HISTORY_ACTION = 51
_SETTINGS = (filtering.GROUPS, *filtering.FILTERS, trunks.UNTAGGED, *links.LIVE, *BANDWIDTH_LIMITS)


class UpdateNetwork(Operation):
    """Apply a change of a network to the VM's NICs. Unless the guest runs, this takes no step."""

    KIND = Kind(
        "network-update",
        begins_in=(*UNPLACED, *stored_files.STORED, State.POWEROFF, State.SUSPENDED, State.RUNNING),
        checks_quota=False,
    )

    network_id: int
    former: dict[str, Uplink | None] = {}  # noqa: RUF012 (msgspec copies it)

    def may_begin(self, run: Run) -> bool:
        """Return True if the VM's state allows it, and no PCI NIC of a running guest would
        change.
        """
        if not super().may_begin(run):
            return False
        # The tag of a virtual function can change only while the guest is off.
        has_guest = run.state is State.RUNNING
        return not has_guest or self._updated(run, "PCI") == run.vm.spec.vectors("PCI")

    def begin(self, run: Run) -> Next:
        """Copy the network's settings into the VM's NICs, and mark the VM as being updated.

        Continue with ``relink`` if a running guest has a NIC there, and otherwise commit.
        """
        self.former = {nic["TARGET"]: nic_links.uplink(nic) for nic in self._nics(run)}
        for name in ("NIC", "NIC_ALIAS", "PCI"):
            devices = self._updated(run, name)
            run.vm.spec.remove(name)
            for device in devices:
                run.vm.spec.add(name, device)
        updates.set_status(run.draft, self.network_id, run.vm.oid, UPDATING)
        if run.began_in is not State.RUNNING or not self.former:
            return COMMIT
        run.split_record(_HISTORY_ACTION)
        return self.relink

    @step(State.HOTPLUG_NIC)
    def relink(self, run: Run) -> Work:
        """Change uplink, tags, MTU and bandwidth limits on the host."""
        machine = work.machine(run.call, run.vm)
        limits = {nic["TARGET"]: bandwidth.limits(nic) for nic in self._nics(run)}
        changed = [nic for nic in machine["nics"] if nic["tap"] in limits]
        for nic in changed:
            nic["limits"] = limits[nic["tap"]]
        return Relink(action="relink", machine=machine, nics=changed, former=self.former)

    @relink.result
    def relinked(self, _run: Run, result: Result) -> Next:
        """Commit on success, and otherwise abort."""
        return COMMIT if result["outcome"] == "done" else ABORT

    def commit(self, run: Run) -> State:
        """Report the update as done to the network, and return the state that the VM began in.

        A VM that still lacks guest settings stays marked for those.
        """
        network = run.call.peek(Network, self.network_id)
        changed = network and network_settings.followed(run.call, run.vm, network)
        if changed and _has_to_wait(run.vm, changed, run.began_in):
            return self._end(run, REGROUP)
        if changed:
            run.vm.spec = changed.spec
        return self._end(run, UPDATED)

    def abort(self, run: Run) -> State:
        """Report the update as failed to the network, and return the state that the VM began in."""
        return self._end(run, ERROR)

    def recover(self, run: Run, *, success: bool) -> Next:
        """Repeat the step for ``--success``. For ``--failure``, inspect the VM and then abort."""
        return self.retry(run) if success else super().recover(run, success=False)

    def _end(self, run: Run, status: str) -> State:
        """Set the VM's update status in the network, and return the state that the VM began in.

        The VM stays outdated if the network has changed again meanwhile.
        """
        mark = run.draft.get(MARKS, self.network_id, run.vm.oid)
        if mark and mark.status == UPDATING:
            updates.set_status(run.draft, self.network_id, run.vm.oid, status)
        return run.began_in

    def _nics(self, run: Run) -> list[Vector]:
        """Return the VM's NICs on the network that is being updated."""
        return [it for it in run.vm.spec.vectors("NIC") if _is_on(it, self.network_id)]

    def _updated(self, run: Run, name: str) -> list[Vector]:
        """Return all of the VM's NIC, NIC_ALIAS or PCI attributes (``name``), without changing the
        VM.

        Those on the network that is being updated are replaced by copies with its current settings.
        """
        return [
            _relinked(run.call, run.vm, it) if _is_on(it, self.network_id) else it
            for it in run.vm.spec.vectors(name)
        ]


def _relinked(call: Call, vm: Vm, device: Vector) -> Vector:
    """Return a copy of a NIC, alias or PCI NIC with its network's link settings and filters."""
    network = call.view(Network, int(device["NETWORK_ID"]))
    linked = nic_links.updated(call, network, device, hardware.section(vm, "NIC_DEFAULT"))
    return Vector(nic_filters.updated(call, network, vm, linked))


def differences(call: Call, vm: Vm, network: Network) -> list[str]:
    """Describe each setting that an update from ``network`` would change in the VM's NICs."""
    regrouped = nic_groups.follow(call, vm, network)
    found = []
    for name in ("NIC", "PCI"):
        devices = vm.spec.vectors(name)
        for old, grouped in zip(devices, regrouped.get(name, devices), strict=True):
            if _is_on(old, network.oid):
                new = _relinked(call, vm, grouped)
                found += [
                    f'{key}="{old.get(key, "")}" instead of "{new.get(key, "")}"'
                    for key in _SETTINGS
                    if own_links.value(old, key) != own_links.value(new, key)
                ]
    return list(dict.fromkeys(found))


def _is_on(device: Vector, network_id: int) -> bool:
    """Return True if a NIC, alias or PCI device is connected to this network."""
    return "AR_ID" in device and device.get("NETWORK_ID") == str(network_id)


def _regroup(draft: Draft, vm: Vm, network_id: int) -> bool:
    """Give the NICs that follow a network its security groups, which hosts then apply.

    Returns False, and changes nothing, if the VM would have too many.
    """
    try:
        devices = nic_groups.follow(draft.call, vm, draft.call.view(Network, network_id))
        filtering.listed(set[int]().union(*map(filtering.group_ids, devices.get("NIC", ()))))
    except Failure:
        return False
    if devices:
        nic_groups.store(draft.update(vm), devices)
        transitions.log(draft, vm, "I", f"NICs get the security groups of network {network_id}")
    return True


def _has_to_wait(vm: Vm, changed: Vm, state: State) -> bool:
    """Return True if a VM in ``state`` may have a guest that needs a boot to become ``changed``."""
    may_have_guest = vm.record is not None and state not in (State.POWEROFF, State.UNDEPLOYED)
    return may_have_guest and network_settings.needs_boot(vm, changed)


def _reconfigure(draft: Draft, vm: Vm, network_id: int) -> None:
    """Give a VM the network's guest settings and mark it as updated, unless it has to boot."""
    network = draft.call.view(Network, network_id)
    if changed := network_settings.followed(draft.call, vm, network):
        if _has_to_wait(vm, changed, vm.lifecycle_state):
            return
        draft.update(vm).spec = changed.spec
    updates.set_status(draft, network_id, vm.oid, UPDATED)


def visit(call: Call, network_id: int, oid: int) -> None:
    """Begin to update the VM ``oid`` if the network lists it as outdated and its state allows.

    Its NICs get the network's security groups at once, in any state, unless it has failed.
    A VM that no longer uses the network is only marked as updated. A VM whose update has failed is
    skipped while its guest may run. So is a VM that was found to differ after a restore of the
    zone, until it is reclaimed.
    """
    if (mark := MARKS.get(call.reader, network_id, oid)) is None:
        return
    vm = Vm.load(call.reader, oid)
    operation = UpdateNetwork(network_id)
    with Draft(call) as draft:
        if (
            vm is None
            or vm.lifecycle_state is State.DONE
            or all(network.oid != network_id for network in nics.networks(call, vm))
        ):
            updates.set_status(draft, network_id, oid, UPDATED)
        elif comparison.standing(call.reader, oid) in (Standing.DIFFERS, Standing.ENDED):
            return  # It is visited again when it is reclaimed.
        elif mark.status == ERROR and (
            vm.lifecycle_state is State.RUNNING or not lifecycle.accepts(draft, vm, operation)
        ):
            return
        elif not _regroup(draft, vm, network_id):
            updates.set_status(draft, network_id, oid, ERROR)
        elif mark.status == REGROUP:
            _reconfigure(draft, vm, network_id)
        elif lifecycle.accepts(draft, vm, operation):
            cause = f"update of virtual network {network_id}"
            resched = vm.resched
            lifecycle.start(draft, draft.update(vm), operation, cause=cause)
            vm.resched = resched  # only a user's own operation cancels it
