"""Stops billing a VM that has ended since the restored point.

It is billed as far as the zone can show that it existed: until its end in a later copy of the
database, or else until the last time in its newest record, or else until the restored point.
"""

from typing import NamedTuple

from oned.model import comparison
from oned.model.calls.draft import Draft
from oned.model.calls.json_rows import JsonRows
from oned.model.pools.paths import BodyFields, BodyPath
from oned.model.tables.levels import Level
from oned.resources.vms.history import ledger
from oned.resources.vms.model import Outline, Vm
from oned.resources.vms.records.model import VmRecord

_POINT = JsonRows(f"{comparison.PREFIX}TIME", int)
"""When the restored database last changed before it was saved."""

_HISTORY = BodyPath(Vm.KIND, "HISTORY_RECORDS")
_END = BodyFields(Vm.KIND, "ETIME")


class End(NamedTuple):
    """When a terminated VM left its last host, and when it ended. 0 means unknown."""

    stay: int = 0
    vm: int = 0

    @classmethod
    def of(cls, body: str) -> End:
        """Read the times from the XML of a VM that is DONE."""
        _, history = _HISTORY.cut(body)
        (end,) = _END.read(body)
        return cls(Outline.parse(history).etime if history else 0, end)


UNKNOWN = End()


def begin(draft: Draft, time: int) -> None:
    """Store the time of the restored point, which is 0 if it is unknown.

    A database whose comparison was still open knows no more than at its own restored point.
    """
    call = draft.call
    if call.has(Level.SAFE_DEFAULTS) and not comparison.sources(call.reader):
        _POINT.put(draft, "", time or None)


def stop(draft: Draft, vm: Vm, record: VmRecord | None, end: End) -> None:
    """End the usage of a VM that has ended on its hosts, unless that was done before.

    ``record`` is the VM's newest one, and ``end`` is what a later copy of the database says.
    """
    call = draft.call
    if not call.has(Level.SAFE_DEFAULTS):
        return
    stay = record.vm().record if record else None
    seen = max(_POINT.drafted(draft) or 0, stay.last_time if stay else 0)
    stay_end, holding_end = (min(max(time, seen) or call.now, call.now) for time in end)
    ledger.cut_off(draft, vm, stay_end=stay_end, holding_end=holding_end)
