"""Empties hosts: marks their VMs for rescheduling, and follows them until they have left.

A VM is *stuck* if it cannot move without the user's help, for example because its migration failed.
"""

from __future__ import annotations

import time
from typing import TYPE_CHECKING

from oned.cli.client import ApiError
from oned.cli.declare.values import number
from oned.cli.declare.vm_values import LAST_RECORD
from oned.cli.programs.onehost import STATE
from oned.cli.terminal import echo
from oned.cli.toolkit.outages import POLL_SECONDS, is_outage, through_outages
from oned.cli.toolkit.resource import CommandError
from oned.model.vm_states import State

if TYPE_CHECKING:
    from lxml.etree import _Element

    from oned.cli.toolkit.session import Session

_DISABLE = 1
_MOVABLE = (State.RUNNING, State.POWEROFF, State.SUSPENDED, State.UNKNOWN)


class Flush:
    """One run of ``onehost flush``. A VM is *stuck* if it cannot move without the user's help."""

    def __init__(self, session: Session, hosts: list[int]) -> None:
        self._session = session
        self._hosts = hosts
        self._marked: set[int] = set()
        self._stuck: set[int] = set()
        self._shown: dict[int, str] = {}
        """The last line about each VM that is still on one of the hosts."""
        self._gone = 0

    def run(self, *, wait: bool) -> None:
        """Disable the hosts, mark their VMs for rescheduling, and print the progress.

        Offline hosts stay offline. With ``wait``, poll until every VM has left or is stuck.

        Raises:
            CommandError: a VM is stuck, or could not be marked yet.
        """
        # All hosts first, so that no VM moves to another of them.
        for oid in [host_id for host_id in self._hosts if STATE(self._host(host_id)) != "OFFLINE"]:
            self._session.call("one.host.status", oid, _DISABLE)
        through_outages(self._poll)
        while wait and self._shown.keys() - self._stuck:
            time.sleep(POLL_SECONDS)
            through_outages(self._poll)
        if left := self._stuck | (self._shown.keys() - self._marked):
            raise CommandError(
                f"These VMs have not moved: {', '.join(map(str, sorted(left)))}."
                " Fix the causes above, and flush again."
            )

    def _host(self, oid: int) -> _Element:
        """Fetch a host's XML."""
        return self._session.document("one.host.info", oid)

    def _vm(self, oid: int) -> _Element:
        """Fetch a VM's XML."""
        return self._session.document("one.vm.info", oid)

    def _poll(self) -> None:
        """Check each VM of the hosts, mark those that can move, and print each changed status."""
        hosts = map(self._host, self._hosts)
        present = {int(vm_id.text or 0) for host in hosts for vm_id in host.iterfind("VMS/ID")}
        self._shown = dict.fromkeys(present, "") | self._shown
        total = self._gone + len(self._shown)
        for oid in sorted(self._shown):
            self._stuck.discard(oid)
            vm = self._vm(oid)
            if oid not in present:
                del self._shown[oid]
                self._gone += 1
                line = "gone" if self._is_here(vm) else f"moved to {_hostname(vm)}"
            elif (line := self._advance(oid, vm)) == self._shown[oid]:
                continue
            else:
                self._shown[oid] = line
            echo(f"[{self._gone}/{total}] VM {oid}: {line}", err=True)

    def _is_here(self, vm: _Element) -> bool:
        """Return True if the VM's latest host is one of those being flushed."""
        return number(vm, f"{LAST_RECORD}/HID") in self._hosts

    def _advance(self, oid: int, vm: _Element) -> str:
        """Mark the VM for rescheduling once its state allows that, and return a status line.

        The VM is recorded as stuck if it has failed, if the marking is refused, or if the
        scheduling or migration fails. A VM that is only busy is left alone.
        """
        state = State((number(vm, "STATE"), number(vm, "LCM_STATE")))
        error = vm.findtext("USER_TEMPLATE/ERROR") or f"see: onevm log {oid}"
        if state not in _MOVABLE or not self._is_here(vm):
            operations = self._session.document("one.vm.operations", oid)
            if state.name.endswith("FAILURE") or operations.find("*[FAILED='1']") is not None:
                return self._give_up(oid, f"{state.name}: {error}")
            doing = state.name if self._is_here(vm) else f"{state.name} on {_hostname(vm)}"
            return f"{doing} {operations.findtext('.//OUTPUT') or ''}".strip()
        if oid not in self._marked:
            try:
                self._session.call("one.vm.action", "resched", oid)
            except ApiError as refusal:
                if is_outage(refusal):
                    raise
                return self._give_up(oid, refusal.message)
            self._marked.add(oid)
        elif not number(vm, "RESCHED"):
            return self._give_up(oid, f"its migration failed or was cancelled: {error}")
        elif reason := vm.findtext("USER_TEMPLATE/SCHED_MESSAGE"):
            return self._give_up(oid, reason)
        return "waiting for the scheduler"

    def _give_up(self, oid: int, reason: str) -> str:
        """Record the VM as stuck until the next poll, and return ``reason``."""
        self._stuck.add(oid)
        return reason


def _hostname(vm: _Element) -> str:
    """Return the name of the VM's latest host, or "another host" if that is unknown."""
    return vm.findtext(f"{LAST_RECORD}/HOSTNAME") or "another host"
