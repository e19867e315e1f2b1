"""Holds a VM with its open operation, placements and orders, during one transaction.

A *stored placement* only holds the files of a stopped or undeployed VM.
"""

import json
from dataclasses import replace
from enum import IntEnum
from typing import NamedTuple

from oned.agent.protocol import Work
from oned.config.cloud import DEFAULT_TIMEOUTS
from oned.model.calls import ordering
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error
from oned.model.tables.orders import OpenOrder
from oned.model.vm_states import State
from oned.resources.datastores import Datastore
from oned.resources.hosts import fences
from oned.resources.hosts.model import MONITORED, Capacity, Host
from oned.resources.vmgroups.model import NOWHERE
from oned.resources.vms.capacity import demand, vnc_ports
from oned.resources.vms.capacity.dedicated import booking
from oned.resources.vms.history import transitions
from oned.resources.vms.history.events import Event
from oned.resources.vms.lifecycle import expectations, group_membership, work
from oned.resources.vms.lifecycle.placements import (
    PLACEMENTS,
    Placement,
    Role,
    last_booking,
    rebook,
)
from oned.resources.vms.model import Vm
from oned.resources.vms.storage import stored_files, volumes


class Timeout(IntEnum):
    """The default seconds of a kind of order. Each stands for its item of TIMEOUTS in oned.conf."""

    COMMAND = DEFAULT_TIMEOUTS.command
    UNPLUG = DEFAULT_TIMEOUTS.unplug
    COPY = DEFAULT_TIMEOUTS.copy
    BACKUP = DEFAULT_TIMEOUTS.backup


COMMAND_SECONDS = Timeout.COMMAND

RETIRE = "retire"
"""The purpose of the orders of a retired placement, which belong to no operation."""

INTERPOSED = "interposed"
"""The purpose of an order that must finish before the operation's step is ordered again."""


class OpenOperation(NamedTuple):
    """The row of an operation.

    Attributes:
        began_in: the name of a state.
        arguments: the operation's fields, as JSON.
        uid: the caller who began it, with ``gid`` and ``uname``.
        verdict: 1 or 0 while its host is inspected for ``recover --success`` or ``--failure``.
        interrupted: the row of an operation that has yet to be abandoned, as JSON.
        restarts_guest: 1 if the guest was lost with its host, and boots when the operation ends.
    """

    vm: int
    id: int
    kind: str
    step: str
    began_in: str
    arguments: str
    since: int
    uid: int
    gid: int
    uname: str
    verdict: int = -1
    interrupted: str = ""
    restarts_guest: int = 0


class Run:
    """The interface between an operation and its VM. ``store`` loads and saves it.

    Attributes:
        open: the open operation, if any.
        placements: in the order of their epochs.
        orders: the open orders, by the id of their host.
        verdict: the administrator's, if the result being handled is an inspection for ``recover``.
        problem: the error of the result being handled. It goes into ERROR unless it is cleared.
        events: the starts and ends of operations that are not in the VM's log yet.
    """

    def __init__(self, draft: Draft, vm: Vm) -> None:
        """Create a run without operation, placements or orders. ``store.load`` fills these in."""
        self.draft = draft
        self.call = draft.call
        self.vm = vm
        self.open: OpenOperation | None = None
        self.placements: list[Placement] = []
        self.orders: dict[int, OpenOrder] = {}
        self.verdict: bool | None = None
        self.problem = ""
        self.events: list[Event] = []

    @property
    def state(self) -> State:
        return self.vm.lifecycle_state

    @property
    def current(self) -> OpenOperation:
        """The row of the open operation, which must exist."""
        assert self.open is not None, f"VM {self.vm.oid} has no open operation"
        return self.open

    @property
    def began_in(self) -> State:
        """The VM's state when the open operation began."""
        return State[self.current.began_in]

    @property
    def step(self) -> str:
        """The name of the open operation's current step."""
        return self.current.step

    @property
    def awaited(self) -> OpenOrder | None:
        """The order that the open operation waits for, or None, as after a failed step."""
        return next((each for each in self.orders.values() if each.purpose != RETIRE), None)

    @property
    def is_stored(self) -> bool:
        """Whether the VM's home is a stored placement."""
        return self.has(Role.HOME) and self.placement(Role.HOME).is_stored

    @property
    def active(self) -> list[Placement]:
        """The placements that are neither retired nor stored."""
        return [it for it in self.placements if it.role != Role.RETIRED and not it.is_stored]

    @property
    def spans_hosts(self) -> bool:
        """Whether the VM has active placements on several hosts, as during a migration."""
        return len({each.host_id for each in self.active}) > 1

    def control(self, action: str, role: Role = Role.HOME) -> Work:
        """Return the work for an ``action`` without arguments, such as ``destroy``.

        Nothing is ordered.

        It describes the VM as it is at its placement in ``role``.
        """
        machine = work.machine(self.call, self.vm_at(role))
        # A former host may get this work much later, when the VM has other disks.
        return expectations.added(self.vm, {"action": action, "machine": machine})

    def log(self, severity: str, message: str) -> None:
        """Add a line to the VM's log. ``severity`` is "I", "W" or "E"."""
        transitions.log(self.draft, self.vm, severity, message)

    def warn(self, *texts: str) -> None:
        """Add warnings to the call's response, the VM's template and the VM's log."""
        transitions.warn(self.draft, self.vm, *texts)

    def error(self, message: str) -> None:
        """Write ``message`` into the VM's ERROR attribute, and clear ``self.problem``.

        ``problem`` is the host's error for the order being handled. If it differs from ``message``,
        it is first written to the VM's log.
        """
        if self.problem not in ("", message):
            self.log("E", self.problem)
        self.problem = ""
        transitions.explain(self.draft, self.vm, "ERROR", message)

    def stamp(self, *times: str) -> None:
        """Set the named time fields of the current history record, such as ``rstime``, to now."""
        for name in times:
            setattr(self.vm.current_history, name, self.call.now)

    def set_reason(self, action: int) -> None:
        """Record in the current history record why it ends, and who asked for that.

        ``action`` is OpenNebula's number for ACTION. UID and GID become those of the user who began
        the open operation.
        """
        record = self.vm.current_history
        record.action = action
        record.uid = self.current.uid
        record.gid = self.current.gid

    def new_record(self) -> None:
        """Close the history record, and open the next one at the VM's home."""
        record = self.placement(Role.HOME).record(self.call.now)
        transitions.open_record(self.draft, self.vm, record)

    def split_record(self, action: int) -> None:
        """Close the history record with this ACTION and open another, because the VM's size
        changes.

        Does nothing for a stored VM.
        """
        if self.is_stored:
            return
        self.set_reason(action)
        self.new_record()
        if self.began_in is State.RUNNING:
            self.stamp("rstime")

    def has(self, role: Role) -> bool:
        """Return True if the VM has a placement in this role."""
        return any(each.role == role for each in self.placements)

    def placement(self, role: Role) -> Placement:
        """Return the placement in this role. Raise ``ValueError`` unless there is exactly one."""
        (placement,) = (each for each in self.placements if each.role == role)
        return placement

    def vm_at(self, role: Role) -> Vm:
        """Return the VM as it would be at a placement, to build work from.

        For any role but home, this is a copy with that placement's history record and console port.
        """
        if role is Role.HOME:
            return self.vm
        placement = self.placement(role)
        copy = replace(self.vm, spec=self.vm.spec.copy(), record=placement.record(self.call.now))
        vnc_ports.show(copy, placement.port)
        return copy

    def place(
        self, role: Role, host: Host, datastore: Datastore, *, keeps_memory: bool = False
    ) -> None:
        """Add a placement with a new epoch, and book its capacity, dedicated resources and port.

        A new home also opens a history record. ``keeps_memory`` means that the guest moves without
        a reboot. The host's free capacity is not checked.

        Raises:
            Failure: the host is fenced, has a retired placement of this VM, or lacks the dedicated
                resources or the port. Any role but home must also fit the quotas for the host's
                cluster and the datastore.
        """
        draft = self.draft
        vm = self.vm
        if host.state != MONITORED and fences.load(self.call.reader, host.oid):
            raise action_error(
                f"Host [{host.oid}] is fenced: see 'onehost show {host.oid}'", attribute="HOST_ID"
            )
        existing = next((each for each in self.placements if each.host_id == host.oid), None)
        if existing and existing.role == Role.RETIRED:
            raise action_error(
                f"Host [{host.oid}] has not yet removed an earlier copy of VM [{vm.oid}]:"
                f" see 'onevm show {vm.oid}'",
                attribute="HOST_ID",
            )
        if existing:
            dedicated = existing.booking
        else:
            former = last_booking(self.placements)
            dedicated = booking.make(draft, vm, host, former, keeps_memory=keeps_memory)
        if role is Role.HOME:
            port = vnc_ports.assign(draft, vm, host.oid)
        else:
            demand.check_move(draft, vm, host.cluster_id, datastore.oid)
            port = existing.port if existing else vnc_ports.assign_second(draft, vm, host.oid)
        epoch = draft.new_id(PLACEMENTS.name)
        new = Placement(
            *(vm.oid, epoch, role.value, host.oid, host.name, host.cluster_id, host.vm_mad),
            *(datastore.oid, datastore.tm_mad, *self._needs(datastore), port),
            booking=dedicated,
        )
        self.book([*self.placements, new])
        if role is Role.HOME:
            self.move_in()

    def switch(self) -> None:
        """Complete a migration's handover: the home placement becomes the source, and the target
        the home.

        Also open a new history record, and write the new console port into GRAPHICS.
        """
        for old, new in ((Role.HOME, Role.SOURCE), (Role.TARGET, Role.HOME)):
            self.revise(self.placement(old)._replace(role=new.value))
        self.move_in()

    def unplace(self, role: Role) -> None:
        """Delete the placement in ``role``, and free its resources.

        Its host's order is dropped, unless another placement is there. For the home, also close the
        history record, and clear the console port. The host must have confirmed that nothing of the
        VM runs or will run there.
        """
        self.end(self.placement(role))

    def end(self, placement: Placement) -> None:
        """Delete a placement, and free its resources.

        Its host's order is dropped, unless another placement is there. For the home, also close the
        history record, and clear the console port.
        """
        self.book([each for each in self.placements if each.epoch != placement.epoch])
        if all(each.host_id != placement.host_id for each in self.placements):
            self.orders.pop(placement.host_id, None)
        if placement.role == Role.HOME:
            vnc_ports.show(self.vm, 0)
            self.vm.current_history.close(self.call.now)

    def retire(self, role: Role, *works: Work) -> None:
        """Mark a placement as retired, and have its host do ``works`` in turn before it is deleted.

        It must not be on the home's host. The operation does not wait for it.
        """
        placement = self.placement(role)
        assert placement.host_id != self.placement(Role.HOME).host_id
        self.continue_retirement(placement._replace(role=Role.RETIRED.value), list(works))

    def continue_retirement(self, placement: Placement, works: list[Work]) -> None:
        """Store ``works`` as the remaining clean-up of a retired placement, and order the first of
        them.

        If ``works`` is empty, delete the placement and free its resources instead.
        """
        if works:
            self.revise(placement._replace(remaining=json.dumps(works)))
            self.order(placement, works[0], COMMAND_SECONDS, RETIRE)
        else:
            self.end(placement)

    def order(self, placement: Placement, wanted: Work, seconds: int, purpose: str) -> None:
        """Create an order for the placement's host to do the work ``wanted`` within ``seconds``.

        A ``Timeout`` member stands for its value in oned.conf. The order replaces the VM's open one
        for that host, which the host then cancels. ``purpose`` is the operation's kind, ``RETIRE``
        for a former host's clean-up, or ``INTERPOSED`` for work that must precede the current step.
        """
        wanted = expectations.added(self.vm, wanted)
        wanted = {**wanted, "machine": {**wanted["machine"], "epoch": placement.epoch}}
        if placement.is_stored:
            directory = placement.directory or wanted["machine"]["directory"]
            wanted["machine"].update(directory=directory, is_stored=True, nics=[])
            hostname = placement.hostname or stored_files.working_host(self.call, self.vm)
            placement = placement._replace(hostname=hostname)
        if isinstance(seconds, Timeout):
            seconds = getattr(self.call.config.timeouts, seconds.name.lower())
        row = ordering.build(
            self.draft,
            self.vm,
            placement.target,
            wanted,
            created=self.vm.stime,
            timeout_seconds=seconds,
            purpose=purpose,
        )._replace(host_id=placement.host_id)
        if purpose != RETIRE:
            row = row._replace(operation=self.current.id, step=self.step)
        self.orders[placement.host_id] = row

    def change_port(self, role: Role = Role.HOME) -> int | None:
        """Move the console at a placement to the next free port, and return that port.

        Return None if the VM has no port or asked for a specific one, or if no other is free.
        """
        if port := vnc_ports.assign_next(self.draft, vm := self.vm_at(role)):
            self.revise(self.placement(role)._replace(port=port))
            vnc_ports.show(vm, port)
        return port

    def resize_home(self) -> None:
        """Update the capacity that is booked at the home to the VM's present size."""
        home = self.placement(Role.HOME)
        if not home.is_stored and demand.capacity(self.vm) != home.booked:
            needs = self._needs(self.call.view(Datastore, home.ds_id))
            self.revise(home._replace(**needs._asdict()))

    def refit_home(self) -> None:
        """Choose the dedicated CPUs, NUMA memory and PCI devices at the VM's home again.

        Call this after the needs of a VM that is off have changed. Does nothing without a host.
        """
        if self.has(Role.HOME) and not self.is_stored:
            home = self.placement(Role.HOME)
            dedicated = booking.make(self.draft, self.vm, self.call.view(Host, home.host_id))
            self.revise(home._replace(booking=dedicated))

    def revise(self, placement: Placement) -> None:
        """Replace the placement that has the same epoch, and book the difference."""
        self.book([placement if it.epoch == placement.epoch else it for it in self.placements])

    def _needs(self, datastore: Datastore) -> Capacity:
        """Return the CPU, memory and local disk space that the VM needs with this system
        datastore.
        """
        disk_mb = volumes.host_mb(self.vm.spec.vectors("DISK"), datastore)
        return demand.capacity(self.vm)._replace(disk_mb=disk_mb)

    def book(self, placements: list[Placement]) -> None:
        """Replace all placements, and book the difference on their hosts.

        Also update the VM's group membership, and the dedicated resources that its template shows.
        """
        rebook(self.draft, self.vm.oid, self.placements, placements)
        self.placements = placements
        self.update_group()
        if booking.is_needed(self.vm):
            booking.show(
                self.vm, next((it.booking for it in self.active if it.role == Role.HOME), "")
            )

    def update_group(self) -> None:
        """Record the VM's hosts in its VM group."""
        hosts = {each.role: each.host_id for each in self.active}
        home = hosts.get(Role.HOME, NOWHERE)
        target = hosts.get(Role.TARGET, NOWHERE)
        group_membership.locate(self.draft, self.vm, home, target)

    def move_in(self) -> None:
        """Open a history record at the VM's new home, and write its console port into GRAPHICS."""
        self.new_record()
        vnc_ports.show(self.vm, self.placement(Role.HOME).port)
