"""``one.vmpool.accounting``: the history records of a period, each with the VM of its time.

The answer is cut from the stored XML. A VM is parsed only if a wrong clock has dated it.
"""

from functools import lru_cache
from itertools import batched

from oned.model.calls.call import Call
from oned.model.calls.failures import wrong_parameter
from oned.model.calls.registry import Parameter, Registry, Type, integer
from oned.model.common import sealing, secrecy
from oned.model.common.lists import Parts, Stream
from oned.model.pools import markup, xml
from oned.model.pools.paths import BodyFields, BodyPath
from oned.resources.usage.accounting.selection import NO_LIMIT, Selection
from oned.resources.vms.definition import concealing
from oned.resources.vms.history import ledger
from oned.resources.vms.history.ledger import Account
from oned.resources.vms.history.spans import NEVER
from oned.resources.vms.model import Outline, Vm

GROUP = Parameter("group_id", Type.INT, default=NO_LIMIT)

_HISTORY = BodyPath(Vm.KIND, "HISTORY_RECORDS")
_SPEC = BodyPath(Vm.KIND, "TEMPLATE")
_TIMES = BodyFields(Vm.KIND, "STIME", "ETIME")
_MONITORING = BodyFields(Vm.KIND, "MONITORING")
_KEPT = frozenset(ledger.KEPT)
_DRIVER = "TM_MAD_SYSTEM"
"""OpenNebula's schema requires it in a record's VM."""
_PHASES = ("", "p", "r", "e")


def register(registry: Registry) -> None:
    registry.read(
        "one.vmpool.accounting",
        _accounting,
        *(integer("filter"), integer("start_time"), integer("end_time")),
        *(GROUP, Parameter("host_id", Type.INT, default=NO_LIMIT)),
        summary="History records of virtual machines that overlap a period, as XML",
    )


def _accounting(  # noqa: PLR0917  # the parameters of the API
    call: Call, flag: int, start: int, end: int, gid: int = NO_LIMIT, hid: int = NO_LIMIT
) -> Stream:
    """Stream the records that match the filter ``flag`` and overlap a period, as XML.

    ``start`` and ``end`` are Unix times. For them, the group and the host, -1 means no limit.
    """
    if min(start, end) < NO_LIMIT:
        raise wrong_parameter("A time must be in seconds since 1970, or -1 for no limit")
    if end == NO_LIMIT:
        end = NEVER
    if end < start:
        raise wrong_parameter("The end time is before the start time")
    selection = Selection(call, flag, gid, hid)

    def parts() -> Parts:
        """Yield the XML of the period's records, one batch at a time."""
        for run in selection.records(start, end):
            yield "".join([_render(call, selection, row, body, hid) for row, body in run])

    return Stream("HISTORY_RECORDS", parts)


def _render(call: Call, selection: Selection, row: Account, stored: str, hid: int) -> str:
    """Render a history record, with a summary of its VM and its network traffic.

    Returns "" if ``hid`` is the ID of another host.
    """
    body, history = _HISTORY.cut(stored)
    record = Outline.parse(history)
    if hid not in (NO_LIMIT, record.hid):
        return ""
    if _is_misdated(call, selection, record, body):
        body, history = _HISTORY.cut(_dated(selection, Vm.parse(stored)).body())
    body = _SPEC.keep(body, None if row.etime else _KEPT, _DRIVER, _driver(record.tm_mad))
    body = sealing.shown(call, Vm, body)
    if not call.caller.is_admin and secrecy.is_onlooker_of(call, Vm.KIND.type, body):
        body = concealing.of_record(call, body)
    if traffic := row.traffic or ("" if row.etime else ledger.traffic(call, record)):
        body = _MONITORING.replace(body, f"<MONITORING>{traffic}</MONITORING>")
    return markup.extended(history, body)


@lru_cache(maxsize=16)
def _driver(tm_mad: str) -> str:
    """Return the XML of the attribute that names the system datastore's driver."""
    return f"<{_DRIVER}>{xml.cdata(tm_mad)}</{_DRIVER}>"


def _is_misdated(call: Call, selection: Selection, record: Outline, body: str) -> bool:
    """Return True if a record or its VM has a time in a leap or the future, or ends too early."""
    times = *_TIMES.read(body), *record.times
    if max(times) > call.now:
        return True
    for start, end in batched(times, 2, strict=True):
        if 0 < end < start:
            return True
    return bool(selection.leaps.valid) and any(selection.actual(time) != time for time in times)


def _dated(selection: Selection, vm: Vm) -> Vm:
    """Correct the times of a VM and its history record in place, and return the VM.

    Leaps of the clocks are undone, no time is in the future, and no start is after its end.
    """
    for target, phase in ((vm, ""), *((vm.current_history, phase) for phase in _PHASES)):
        start = selection.actual(getattr(target, f"{phase}stime"))
        end = selection.actual(getattr(target, f"{phase}etime"))
        setattr(target, f"{phase}stime", min(start, end or NEVER))
        setattr(target, f"{phase}etime", end)
    return vm
