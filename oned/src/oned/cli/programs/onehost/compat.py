"""Empties a host as OpenNebula's clients do, in a zone below level 8, which has no maintenance."""

from collections.abc import Iterator
from typing import TYPE_CHECKING

from oned.cli.client import ApiError
from oned.cli.declare.values import number
from oned.cli.declare.vm_values import LAST_RECORD
from oned.cli.toolkit.outages import is_outage
from oned.model.vm_states import State

if TYPE_CHECKING:
    from oned.cli.toolkit.session import Session

_MOVABLE = (State.RUNNING, State.POWEROFF, State.SUSPENDED, State.UNKNOWN)


class Marks:
    """Sets RESCHED on the VMs of hosts, once for each."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._marked: set[int] = set()

    def progress(self, host: int) -> Iterator[tuple[int, str, str]]:
        """Mark the host's VMs that can move now, and yield the ID, standing and text of each."""
        for element in self._session.document("one.host.info", host).iterfind("VMS/ID"):
            oid = int(element.text or 0)
            yield oid, *self._advance(host, oid)

    def _advance(self, host: int, oid: int) -> tuple[str, str]:
        """Mark a VM unless it is busy or was marked before, and return its standing and text."""
        vm = self._session.document("one.vm.info", oid)
        state = State((number(vm, "STATE"), number(vm, "LCM_STATE")))
        error = vm.findtext("USER_TEMPLATE/ERROR") or f"see: onevm log {oid}"
        if state not in _MOVABLE or number(vm, f"{LAST_RECORD}/HID") != host:
            has_failed = self._session.document("one.vm.operations", oid).find("*[FAILED='1']")
            return ("BUSY", state.name) if has_failed is None else ("FAILED", error)
        if oid not in self._marked:
            try:
                self._session.call("one.vm.action", "resched", oid)
            except ApiError as refusal:
                if is_outage(refusal):
                    raise
                return "FAILED", refusal.message
            self._marked.add(oid)
        elif not number(vm, "RESCHED"):
            return "FAILED", f"its migration failed or was cancelled: {error}"
        elif reason := vm.findtext("USER_TEMPLATE/SCHED_MESSAGE"):
            return "BLOCKED", reason
        return "WAITING", "waiting for the scheduler"
