"""Who did what, from the audit trail, and which tasks failed, from the logs of VMs."""

from __future__ import annotations

from collections.abc import Hashable, Iterator
from dataclasses import dataclass, replace
from functools import cached_property
from itertools import islice

from oned.console import messages, tasks
from oned.console.cache import Column
from oned.console.names import Names, kinds
from oned.console.selection import Selection
from oned.console.viewer import parse
from oned.console.views import columns
from oned.console.views.base import Json, Paced, View
from oned.console.views.pools import POOLS
from oned.model.accounts import users
from oned.model.audit import describing, records
from oned.model.audit.records import RECORDS
from oned.model.calls import wording
from oned.model.calls.failures import wrong_parameter
from oned.model.pools import objects
from oned.model.tables import series
from oned.model.tables.entry import Value
from oned.resources.vms.model import Vm
from oned.resources.zone import audit
from oned.transactions.database import ReplicatedDatabase
from oned.transactions.fair_scheduling import pause

ROWS_MAX = 1000
"""How far one can page back. A day in the query leads further."""
ERRORS_OF_A_VM = 100
"""The newest errors that are read from each log."""
SOUGHT_MAX = 20
"""Objects of one name whose records are looked for."""
RECENT_SECONDS = 86400
RECENT_VMS = 5

_GROUPS = {
    "": "1",
    "changes": "NOT is_note",
    "refused": "instr(details, '\"error\":')",
    "failed": "",
}
"""The condition of each filter on records."""
_CREATED = {"one.template.instantiate": "vm", "one.vntemplate.instantiate": "vnet"}
_NEW_VM = ("one.vm.allocate", "one.template.instantiate")
_REFUSALS = {
    "AUTHENTICATION": "The password, token or code was not accepted.",
    "AUTHORIZATION": "The user lacks a right, a quota is used up, or the object is locked.",
    "LOCKED": "The object is locked.",
    "NO_EXISTS": "The object does not exist.",
    "ACTION": "The object's state does not allow it, or a name or value was not accepted.",
    "RPC_API": "A value is not valid.",
    **dict.fromkeys(
        ("ALLOCATE", "INTERNAL"),
        "A name is taken, a value is not valid, or something that it needs is not available.",
    ),
}
"""A record has only the error's code, and most codes have several causes."""
_ALSO_ENDED = ("one.vmpool.info", -2, -1, -1, -2)
_ERROR_LINE = "<SEVERITY>E<"
_VM_ID = columns.by_number("ID")
_LINE_TIME = columns.by_number("TIME")


@dataclass(frozen=True, slots=True)
class _LastLoggedError:
    """A column of VMs: the time of the last error in the log, which outlasts the VM's ERROR.

    Equal instances share their cached values. A new line counts as a change of its VM.
    """

    database: ReplicatedDatabase

    def __call__(self, vm: str) -> int:
        line = series.LOG.read(self.database.reader, _VM_ID(vm), having=_ERROR_LINE, most=1)
        return _LINE_TIME(line) if line else 0


class ActivityView(View):
    """A page of events, newest first. ``id`` is a VM, and ``search`` a user's or object's name.

    The trail has no index. It is searched once, in steps; later reads see only its new records.
    """

    STEPS_MAX = 1000
    """Of ``audit.SEARCHED_RECORDS`` each."""

    _basis: Hashable = None
    _seen = 0
    _records: list[tuple[int, Json]]
    _errors: dict[int, tuple[int, list[Json]]]

    @cached_property
    def _failed_vms(self) -> Selection:
        def has_error(_oid: int, time: int) -> bool:
            return 0 < time <= self.viewer.services.now() + RECENT_SECONDS

        column = self._error_time()
        pool = replace(POOLS["vms"], sorts={"error": column})
        if self.query.group == "failed":
            pool = replace(pool, method=_ALSO_ENDED)
        return Selection(self.viewer, self.shared.cache, pool, [(column, has_error)], "-error")

    def _error_time(self) -> Column:
        return _LastLoggedError(self.viewer.services.database)

    def stamp(self) -> Hashable:
        journal = self.shared.journal
        table = Vm.KIND.table
        oid = self.query.id
        vms = journal.of(table, oid) if oid >= 0 else journal.latest(table)
        return self.viewer.versions(RECORDS.name), vms

    async def read(self) -> Json:
        query = self.query
        viewer = self.viewer
        names = Names(self.viewer)
        if query.group not in _GROUPS:
            raise wrong_parameter(f'This list has no filter "{query.group[:40]}"')
        if (basis := viewer.rights()) != self._basis:
            self._sought = await self._subjects(names)
            self._basis = basis
            self._seen = 0
            self._records = []
            self._errors = {}
        subjects = self._sought
        end = min(query.offset + query.limit, ROWS_MAX)
        await self._read_records(subjects, end + 1)
        self._failures = await self._read_failures(names, subjects, end + 1)
        # A failure follows the call that it belongs to, also within the same second.
        events = [(it["time"], it) for it in self._failures] + self._records
        events.sort(key=lambda it: it[0], reverse=True)
        shown = [
            _of_record(names, time, it) if "call" in it else _with_vm(names, it)
            for time, it in events[query.offset : end]
        ]
        return {
            "rows": shown,
            "has_more": len(events) > end,
            "is_last_page": end == ROWS_MAX,
            "is_recorded": viewer.services.audit.is_enabled and viewer.call().has(RECORDS.level),
        }

    async def _subjects(self, names: Names) -> list[tuple[str, int]] | None:
        """Return the objects that the query names; None for all."""
        if self.query.id >= 0:
            return [("vm", self.query.id)]
        if name := self.query.search.strip():
            found = [(noun, oid) for noun in kinds() for oid in await names.find(noun, name)]
            return found[:SOUGHT_MAX]
        return None

    async def _read_records(self, subjects: list[tuple[str, int]] | None, most: int) -> None:
        query = self.query
        call = self.viewer.call()
        if not (_GROUPS[query.group] and call.has(RECORDS.level)):
            return
        conditions: dict[str, tuple[Value, ...]] = {_GROUPS[query.group]: ()}
        if query.until:
            conditions["time < ?"] = (query.until,)
        uid = None
        if subjects is not None and query.id < 0:
            uid = objects.named(call.reader, users.KIND, query.search.strip())
        last = records.last_id(call.reader)
        found = list[tuple[int, Json]]()
        before = last + 1
        for _ in range(self.STEPS_MAX if subjects != [] or uid is not None else 0):
            wanted = audit.Search(conditions, subjects, uid, most - len(found))
            step, before = audit.newest(self.viewer.call(), wanted, self._seen, before)
            found += step
            has_beginning = query.id >= 0 and any(it["call"] in _NEW_VM for _, it in step)
            if not before or len(found) >= most or has_beginning:
                break
            await pause()
        self._records = (found + self._records)[:most]
        self._seen = last

    async def _read_failures(
        self, names: Names, subjects: list[tuple[str, int]] | None, most: int
    ) -> list[Json]:
        """The newest errors are in the logs of the VMs whose last errors are the newest."""
        until = self.query.until
        journal = self.shared.journal
        if self.query.group == "refused":
            return []
        if subjects is None:
            await self._failed_vms.refresh()
            vms = self._failed_vms.ids("", 0, ROWS_MAX if until else most)
        else:
            vms = [oid for noun, oid in subjects if noun == "vm" and names.of(noun, oid)]
        known = self._errors
        self._errors = {}
        for oid in vms:
            version = journal.of(Vm.KIND.table, oid)
            if oid not in known or known[oid][0] != version:
                known[oid] = version, list(self._logged_errors(oid))[:most]
                await pause()
            self._errors[oid] = known[oid]
        found = [it for _, errors in self._errors.values() for it in errors]
        return sorted(found, key=lambda it: it["time"], reverse=True)

    def _logged_errors(self, oid: int) -> Iterator[Json]:
        reader = self.viewer.services.database.reader
        text = series.LOG.read(reader, oid, having=_ERROR_LINE, most=ERRORS_OF_A_VM)
        for at, entry in reversed(list(enumerate(parse(f"<LOG>{text}</LOG>")))):
            time = int(entry.findtext("TIME", "0"))
            if entry.findtext("SEVERITY") == "E" and time < (self.query.until or time + 1):
                reason = messages.plain(entry.findtext("MESSAGE", ""))
                yield {"key": f"{oid}-{at}", "vm": oid, "time": time, "reason": reason}


class RecentActivityView(Paced, ActivityView):
    """For the first page: it searches only the end of the trail, and adds the day's failures."""

    STEPS_MAX = 2

    def _error_time(self) -> Column:
        """Only a failure that the VM still shows needs attention."""
        return columns.vm_error_time

    async def read(self) -> Json:
        shown = await super().read()
        names = Names(self.viewer)
        since = self.viewer.services.now() - RECENT_SECONDS
        last: dict[int, Json] = {}
        for each in self._failures:
            if each["time"] > since:
                last.setdefault(each["vm"], each)
        failures = [_with_vm(names, it) for it in islice(last.values(), RECENT_VMS)]
        return shown | {"failures": failures}


def _object(names: Names, noun: str, oid: int) -> Json:
    word = wording.noun(kinds()[noun].word) if noun in kinds() else "ACL rule"
    return {"type": noun, "noun": word, "id": oid, "name": names.of(noun, oid)}


def _with_vm(names: Names, failure: Json) -> Json:
    return failure | {"result": "failed", "object": _object(names, "vm", failure["vm"])}


def _refusal(method: str, error: str) -> str:
    if error == "AUTHORIZATION" and method.endswith(".info"):
        return "The user may not see it."
    if error == "AUTHORIZATION" and method.endswith(".allocate"):
        return "The user lacks a right, or a quota is used up."
    return _REFUSALS.get(error, "")


def _of_record(names: Names, time: int, record: Json) -> Json:
    """The call's own object is shown, and beside it those that its parameters name."""
    method = record["call"]
    parameters = record["parameters"]
    listed = list(dict.fromkeys((it["type"], it["id"]) for it in record["objects"]))
    noun = _CREATED.get(method) or describing.type_in(method)
    own = next((it for it in listed if it[0] == noun), None)
    if own is None and not method.endswith(".allocate"):
        own = next(iter(listed), None)
    others = [it for it in listed if it != own and parameters.get(f"{it[0]}_id") == it[1]]
    error = record.get("error", "")
    return {
        "key": record["id"],
        "time": time,
        "task": tasks.of_call(method, parameters),
        "object": own and _object(names, *own),
        "noun": wording.noun(kinds()[noun].word) if noun in kinds() else "",
        "others": [it for each in others if (it := _object(names, *each))["name"]],
        "result": "refused" if error else "accepted",
        "reason": _refusal(method, error),
        **{field: record[field] for field in ("user", "via", "service", "address")},
    }
