"""Finds the accounting records and spans of a period that a caller asks for and may see."""

# ruff: noqa: S608  # conditions are built from constants and numbers

import json
from collections.abc import Iterator
from contextlib import closing
from itertools import batched, groupby
from typing import Any

from oned.fitness.clocks import is_future
from oned.model.calls import access
from oned.model.calls.access import Condition
from oned.model.calls.call import Call
from oned.model.calls.failures import wrong_parameter
from oned.model.common import lists
from oned.model.leaps import Leaps
from oned.model.pools.objects import Kind
from oned.model.tables import rows
from oned.resources.images.model import Image
from oned.resources.networks.model import Network
from oned.resources.usage.accounting import migrations
from oned.resources.vm_sets.vrouters.model import VirtualRouter
from oned.resources.vms.history import spans
from oned.resources.vms.history.ledger import LEDGER, Account
from oned.resources.vms.history.spans import NEVER, OPEN_SCALE, SPANS, Billed, Span
from oned.resources.vms.model import Vm

NO_LIMIT = -1

SORTED_MAX = 100_000
"""For more rows than this, the table is walked in batches: sorting would block the server."""

_BATCH = 500
_RUN_CHARACTERS = 96 * 1024
"""Short runs stay in the CPU's cache, and a long answer computes its first few twice."""
_KINDS: dict[int, Kind] = {
    Billed.VM: Vm.KIND,
    Billed.IMAGE: Image.KIND,
    Billed.BACKUP: Image.KIND,
    Billed.RESERVATION: Network.KIND,
    Billed.VROUTER: VirtualRouter.KIND,
}
_SCALES = f"json_each('{list(range(OPEN_SCALE + 1))}')"
_IN_PERIOD = "stime < ? AND (etime = 0 OR etime > ?)"
_IN_LIST = "IN (SELECT value FROM json_each(?))"


def first_time(call: Call) -> int:
    """Return the start time of the oldest usage, or the current time if there is none."""
    times = [call.now]
    for table in (LEDGER.name, SPANS.name)[: 1 + call.has(SPANS.level)]:
        sql = f"SELECT min((SELECT min(stime) FROM {table} WHERE scale = value)) FROM {_SCALES}"
        times.append(int(call.reader.rows(*rows.loose(table, sql)())[0][0] or call.now))
    return min(times)


class Selection:
    """The usage that matches a pool filter, a group and a host, as far as the caller may see it.

    Usage belongs to the user and group that had the object then. The caller sees their own, that of
    groups whose objects of that kind they may use, and the present owner's of any VM that they may
    use.

    Raises:
        Failure: a filter is invalid.
    """

    def __init__(self, call: Call, flag: int, gid: int = NO_LIMIT, hid: int = NO_LIMIT) -> None:
        if min(gid, hid) < NO_LIMIT:
            raise wrong_parameter("A group or host must be an ID, or -1 for all")
        self._call = call
        self._reader = call.reader
        self._has_spans = migrations.STAYS.is_done(call)
        self.leaps = Leaps(call)
        owner = lists.by_filter(call, flag)
        self._filter = Condition(
            f"({owner.sql or 1})" + (f" AND gid = {gid}" if gid >= 0 else ""), owner.parameters
        )
        caller = call.caller
        self._wanted = {
            "hid": hid,
            "uid": caller.uid if flag == lists.MINE else flag,
            "gid": caller.gid if flag == lists.GROUP else gid,
        }

    def actual(self, recorded: int) -> int:
        """Return a timestamp corrected for leaps of the clocks, or now if it lies in the future."""
        time = self.leaps.actual(recorded)
        return self._call.now if is_future(time, self._call.now) else time

    def records(self, start: int, end: int) -> Iterator[list[tuple[Account, str]]]:
        """Yield the accounting records that overlap a period, in batches that may be empty.

        Each comes with the XML of its VM as it was then. They are ordered by VM and sequence
        number. Some may be of other hosts.
        """
        start, end = self.leaps.recorded(start), self.leaps.recorded(end)
        allowed = self._allowed(Billed.VM, "vm")
        matching = (
            f"SELECT {', '.join(LEDGER.columns[:-1])},"
            " CASE etime WHEN 0 THEN (SELECT body FROM vm_pool WHERE oid = vm) ELSE summary END"
            f" FROM vm_accounting NOT INDEXED WHERE oid {_IN_LIST} AND {_IN_PERIOD}"
            f" AND {allowed.sql} ORDER BY oid"
        )
        for keys in self._record_keys(start, end):
            run = list[tuple[Account, str]]()
            size = 0
            values = json.dumps(keys), end, start, *allowed.parameters
            row: Any
            with closing(self._reader.scan(matching, values)) as found:
                for row in found:
                    if body := row[-1]:
                        run.append((Account(*row[:-1]), body))
                        if (size := size + len(body)) >= _RUN_CHARACTERS:
                            yield run
                            run = []
                            size = 0
            yield run

    def spans(self, start: int, end: int) -> Iterator[list[Any]]:
        """Yield the values of the spans that overlap a period, in batches that may be empty.

        They are in the order of their keys, and their times are the recorded ones. Until the zone
        has spans, the stays are derived from the accounting records.
        """
        if not self._has_spans:
            for run in self.records(start, end):
                for part in batched(run, _BATCH // 10, strict=False):
                    yield [_stay(body) for _, body in part]
                yield []
            return
        start, end = self.leaps.recorded(start), self.leaps.recorded(end)
        for objects in self._objects(start, end):
            for kind, of_kind in groupby(objects, lambda key: key >> 32):
                allowed = self._allowed(kind, "usage_spans.oid")
                oids = json.dumps([key % 2**32 for key in of_kind])
                matching = (
                    f"SELECT {', '.join(SPANS.columns)} FROM usage_spans WHERE kind = {kind}"
                    f" AND oid {_IN_LIST} AND {_IN_PERIOD} AND {allowed.sql} ORDER BY oid, part"
                )
                values = oids, end, start, *allowed.parameters
                with closing(self._reader.scan(matching, values)) as found:
                    yield from map(list, batched(found, _BATCH, strict=False))
            yield []

    def imported_bills(self, month: int) -> Iterator[list[str]]:
        """Yield the XML of the bills of a month that were imported from OpenNebula, in batches."""
        allowed = self._allowed(Billed.VM, "vm")
        matching = (
            f"SELECT body FROM showback_imported WHERE month = ? AND {allowed.sql} ORDER BY vm"
        )
        with closing(self._reader.scan(matching, (month, *allowed.parameters))) as bills:
            for batch in batched(bills, _BATCH // 5, strict=False):
                yield [str(body) for (body,) in batch]

    def _allowed(self, billed: int, column: str) -> Condition:
        """Return the condition of the filters and the caller's rights, for one kind of object.

        ``column`` has the object's ID.
        """
        call = self._call
        kind = _KINDS[billed]
        granted = call.rules.visible(call.caller, kind.type)
        if call.caller.is_admin or (granted.everything and billed == Billed.VM):
            return self._filter
        own = access.visible(call.caller, kind, call.rules, call.reader, only_own=True)
        sql = f"{own.sql} OR gid IN ({access.numbers(granted.gids)})"
        parameters = own.parameters
        if billed == Billed.VM:
            usable = access.visible(call.caller, kind, call.rules, call.reader)
            sql += (
                " OR (uid, gid) IN (SELECT uid, gid FROM vm_pool INDEXED BY vm_pool_access"
                f" WHERE vm_pool.oid = {column} AND ({usable.sql}))"
            )
            parameters += usable.parameters
        return Condition(f"{self._filter.sql} AND ({sql})", self._filter.parameters + parameters)

    def _record_keys(self, start: int, end: int) -> Iterator[list[int]]:
        """Yield sorted batches of the keys of the records that may match."""
        if self._has_spans:
            stays = f"kind = {Billed.VM} AND part < {NEVER}"
            keys = self._indexed("usage_spans", "oid << 32 | part", stays, start, end)
        else:
            keys = self._indexed("vm_accounting", "oid", "1", start, end)
        following = "SELECT oid FROM vm_accounting WHERE oid > ? ORDER BY oid LIMIT ?"
        yield from self._batches(keys, following)

    def _objects(self, start: int, end: int) -> Iterator[list[int]]:
        """Yield sorted batches of the objects that may have matching spans: kind << 32 | ID."""
        keys = self._indexed("usage_spans", "kind << 32 | oid", "1", start, end)
        following = (
            "SELECT kind << 32 | oid FROM usage_spans"
            " WHERE (kind, oid) > (?1 >> 32, ?1 & 0xFFFFFFFF)"
            " GROUP BY kind, oid ORDER BY kind, oid LIMIT ?2"
        )
        yield from self._batches(keys, following)

    def _batches(self, keys: list[int] | None, following: str) -> Iterator[list[int]]:
        """Yield ``keys`` in batches. For None, yield all that the query ``following`` finds."""
        if keys is not None:
            yield from (keys[at : at + _BATCH] for at in range(0, len(keys), _BATCH))
            return
        keys = [-1]
        while keys := self._keys(following, keys[-1], _BATCH):
            yield keys

    def _indexed(self, table: str, key: str, only: str, start: int, end: int) -> list[int] | None:
        """Return the sorted ``key`` of the rows that the indexes find for the period and filters.

        ``only`` is a further condition. Returns None if there are more than ``SORTED_MAX``.
        """
        keys: list[int] = []
        for owners in self._owners(table):
            keys += self._keys(
                f"SELECT {key} FROM {_SCALES} CROSS JOIN {table} WHERE {owners} AND {only}"
                " AND scale = value AND stime > ? - (1 << value) AND stime < ? LIMIT ?",
                *(start, end, SORTED_MAX + 1),
            )
        return sorted(set(keys)) if len(keys) <= SORTED_MAX else None

    def _owners(self, table: str) -> list[str]:
        """Return conditions on indexed columns, which together cover all that may match."""
        for column, oid in self._wanted.items():
            if oid >= 0 and (column == "uid" or table == SPANS.name):
                return [f"{column} = {oid}"]
        call = self._call
        granted = [call.rules.visible(call.caller, kind.type) for kind in _KINDS.values()]
        if call.caller.is_admin or granted[Billed.VM].everything or table != SPANS.name:
            return ["1"]
        uids = {call.caller.uid}
        _own, *shared = access.grounds(call.caller, Vm.KIND, call.rules, call.reader)
        for ground in shared:
            # With both values named, an index can use its columns after that one.
            owners = f"SELECT DISTINCT uid FROM vm_pool WHERE {ground.sql}"
            uids.update(self._keys(f"{owners} AND ({Vm.KIND.live}) IN (0, 1)", *ground.parameters))
        gids = {gid for each in granted for gid in each.gids}
        return [
            f"{column} IN ({', '.join(map(str, sorted(oids)))})"
            for column, oids in (("uid", uids), ("gid", gids))
            if oids
        ]

    def _keys(self, sql: str, *parameters: Any) -> list[int]:
        """Run a query for one integer column, and return its values."""
        found: Any = self._reader.rows(sql, parameters)
        return [key for (key,) in found]


def _stay(body: str) -> Span:
    """Return the span of the last history record in a VM's XML."""
    vm = Vm.parse(body)
    return spans.stay(vm, vm.current_history)
