"""``one.vmpool.accounting``: the history records of a period, each with the VM of its time.

A ``Selection`` reads the records that match an ownership filter and that the caller may see.
"""

# ruff: noqa: S608  # conditions are built from constants and numbers

import json
from collections.abc import Iterator
from contextlib import closing
from typing import Any

from oned.fitness.clocks import is_future
from oned.model.calls import access
from oned.model.calls.call import Call
from oned.model.calls.failures import wrong_parameter
from oned.model.calls.registry import Registry, integer
from oned.model.common import lists, sealing, secrecy
from oned.model.common.lists import Parts, Stream
from oned.model.leaps import Leaps
from oned.model.pools import markup
from oned.model.pools.paths import BodyFields
from oned.model.tables import rows
from oned.resources.vms.definition import concealing
from oned.resources.vms.history import ledger
from oned.resources.vms.history.ledger import LEDGER, NEVER, Account
from oned.resources.vms.model import Vm

NO_LIMIT = -1

SORTED_MAX = 50_000
"""For more records than this, the table is scanned in batches: sorting would block the server."""

_BATCH = 500
_RUN_CHARACTERS = 128 * 1024
_SCALES = f"json_each('{list(range(ledger.OPEN_SCALE + 1))}')"
_FIRST_TIME = rows.loose(
    LEDGER.name,
    f"SELECT min((SELECT min(stime) FROM vm_accounting WHERE scale = value)) FROM {_SCALES}",
)
_READ = """SELECT each.*, CASE etime WHEN 0 THEN (SELECT body FROM vm_pool WHERE oid = vm)
ELSE summary END FROM vm_accounting AS each WHERE oid = ?"""
_MONITORING = BodyFields(Vm.KIND, "MONITORING")


def register(registry: Registry) -> None:
    registry.read(
        "one.vmpool.accounting",
        _accounting,
        *(integer("filter"), integer("start_time"), integer("end_time")),
        summary="History records of virtual machines that overlap a period, as XML",
    )


def first_time(call: Call) -> int:
    """Return the start time of the oldest record, or the current time if there is none."""
    return int(call.reader.rows(*_FIRST_TIME())[0][0] or call.now)


class Selection:
    """The records that match a pool filter: as far as the caller may see them.

    A record belongs to the user and group that had the VM then. The caller sees their own records,
    those of groups whose VMs they may use, and the present owner's of any VM that they may use.

    Raises:
        Failure: the filter is invalid, or the ledger is incomplete.
    """

    def __init__(self, call: Call, flag: int) -> None:
        """Prepare the SQL conditions for the ownership filter ``flag`` and the caller's rights."""
        self._reader = call.reader
        self._now = call.now
        self._leaps = Leaps(call)
        self._filter = lists.by_filter(call, flag)
        usable = access.visible(call.caller, Vm.KIND, call.rules, call.reader)
        own = access.visible(call.caller, Vm.KIND, call.rules, call.reader, only_own=True)
        self._visible = usable
        if usable.sql:
            groups = access.numbers(call.rules.visible(call.caller, Vm.KIND.type).gids)
            self._visible = access.Condition(
                f"{own.sql} OR gid IN ({groups}) OR (uid, gid) IN (SELECT uid, gid FROM vm_pool"
                f" INDEXED BY vm_pool_access WHERE oid = vm AND ({usable.sql}))",
                own.parameters + usable.parameters,
            )
        self._uid = call.caller.uid if flag == lists.MINE else flag

    def overlapping(self, start: int, end: int) -> Iterator[list[tuple[Account, Vm]]]:
        """Yield the selected records that overlap a period, in batches that may be empty.

        Each comes with its VM as it was then. They are ordered by VM and sequence number.
        """
        start = self._leaps.recorded(start)
        end = self._leaps.recorded(end)
        matching = (
            "SELECT oid FROM vm_accounting NOT INDEXED"
            " WHERE oid IN (SELECT value FROM json_each(?))"
            " AND stime < ? AND (etime = 0 OR etime > ?)"
            f" AND ({self._filter.sql or 1}) AND ({self._visible.sql or 1}) ORDER BY oid"
        )
        values = end, start, *self._filter.parameters, *self._visible.parameters
        for keys in self._candidates(start, end):
            run = list[tuple[Account, Vm]]()
            size = 0
            for key in self._reader.rows(matching, (json.dumps(keys), *values)):
                row: Any = next(iter(self._reader.rows(_READ, key)), None)
                if row is None:  # It was purged while an earlier run was sent.
                    continue
                run.append((Account(*row[:-1]), self._dated(Vm.parse(row[-1]))))
                if (size := size + len(row[-1])) >= _RUN_CHARACTERS:
                    yield run
                    run = []
                    size = 0
            yield run

    def _dated(self, vm: Vm) -> Vm:
        """Correct the times of a VM and its history record in place, and return the VM.

        Clock jumps are undone, no time is in the future, and no start is after its end.
        """
        record = vm.current_history
        for target, phase in ((vm, ""), (record, ""), (record, "p"), (record, "r"), (record, "e")):
            start = getattr(target, f"{phase}stime")
            end = getattr(target, f"{phase}etime")
            if self._leaps.valid or max(start, end) > self._now or 0 < end < start:
                start = self._limited(start)
                end = self._limited(end)
                setattr(target, f"{phase}stime", min(start, end or NEVER))
                setattr(target, f"{phase}etime", end)
        return vm

    def _limited(self, recorded: int) -> int:
        """Return a timestamp corrected for clock jumps, or now if it lies in the future."""
        time = self._leaps.actual(recorded)
        return self._now if is_future(time, self._now) else time

    def imported_bills(self, month: int) -> Iterator[str]:
        """Yield the XML of the selected bills of a month that were imported from OpenNebula."""
        matching = (
            "SELECT body FROM showback_imported WHERE month = ?"
            f" AND ({self._filter.sql or 1}) AND ({self._visible.sql or 1}) ORDER BY vm"
        )
        values = month, *self._filter.parameters, *self._visible.parameters
        with closing(self._reader.scan(matching, values)) as bills:
            yield from (str(body) for (body,) in bills)

    def _candidates(self, start: int, end: int) -> Iterator[list[int]]:
        """Yield sorted batches of the keys of records that may overlap the period.

        If the index finds more than ``SORTED_MAX``, all keys of the table are yielded instead.
        """
        owner = f"uid = {self._uid} AND" if self._uid >= 0 else ""
        keys = self._keys(
            f"SELECT oid FROM {_SCALES} CROSS JOIN vm_accounting WHERE {owner} scale = value"
            " AND stime > ? - (1 << value) AND stime < ? LIMIT ?",
            *(start, end, SORTED_MAX + 1),
        )
        if len(keys) <= SORTED_MAX:
            yield from (keys[at : at + _BATCH] for at in range(0, len(keys), _BATCH))
            return
        following = "SELECT oid FROM vm_accounting WHERE oid > ? ORDER BY oid LIMIT ?"
        keys = [-1]
        while keys := self._keys(following, keys[-1], _BATCH):
            yield keys

    def _keys(self, sql: str, *parameters: int) -> list[int]:
        """Run a query for one integer column, and return its values sorted."""
        return sorted([int(key or 0) for (key,) in self._reader.rows(sql, parameters)])


def _accounting(call: Call, flag: int, start: int, end: int) -> Stream:
    """Stream the records that match the filter ``flag`` and overlap a period, as XML.

    ``start`` and ``end`` are Unix times, or -1 for no limit.
    """
    if min(start, end) < NO_LIMIT:
        raise wrong_parameter("A time must be in seconds since 1970, or -1 for no limit")
    if end == NO_LIMIT:
        end = NEVER
    if end < start:
        raise wrong_parameter("The end time is before the start time")
    selection = Selection(call, flag)

    def parts() -> Parts:
        """Yield the XML of the period's records, one batch at a time."""
        for run in selection.overlapping(start, end):
            yield "".join([_render(call, *each) for each in run])

    return Stream("HISTORY_RECORDS", parts)


def _render(call: Call, row: Account, vm: Vm) -> str:
    """Render a history record as XML, with a summary of its VM and its network traffic."""
    record = vm.current_history
    summary = ledger.summarize(vm, None)
    summary.spec.set("TM_MAD_SYSTEM", record.tm_mad)  # OpenNebula's schema requires it
    body = sealing.shown(call, Vm, summary.body())
    if secrecy.is_onlooker(call, vm, Vm.KIND.type):
        body = concealing.of_record(call, body)
    if traffic := row.traffic or ("" if row.etime else ledger.traffic(call, record)):
        body = _MONITORING.replace(body, f"<MONITORING>{traffic}</MONITORING>")
    return markup.extended(record.to_xml(), body)
