"""Console views of recent events: audited calls with the ends of their tasks, and failures.

The view's query may name a VM or a search term, and a filter: "changes", "refused" (only refused
calls) or "failed" (only errors of VMs, and other objects' failed tasks).
"""

from collections.abc import Hashable, Iterator
from dataclasses import dataclass, replace
from functools import cached_property
from itertools import islice

from oned.console import changes, tasks
from oned.console.cache import Column
from oned.console.names import Names, kinds
from oned.console.search import parse_id
from oned.console.selection import Selection
from oned.console.task_states import TaskState
from oned.console.views import columns, failed_tasks, task_progress
from oned.console.views.base import Json, Paced
from oned.console.views.pools import POOLS
from oned.console.views.task_progress import TaskView
from oned.model.accounts import users
from oned.model.audit import comparing, describing, records, sentences
from oned.model.audit.records import RECORDS
from oned.model.calls.failures import wrong_parameter
from oned.model.pools import objects
from oned.model.tables import series
from oned.model.tables.entry import Value
from oned.resources.vms.history import lines, owners
from oned.resources.vms.model import Vm
from oned.resources.zone import audit
from oned.transactions.database import ReplicatedDatabase
from oned.transactions.fair_scheduling import pause

ROWS_MAX = 1000
"""The most events that paging can reach. Set ``until`` in the query to see older ones."""
ERRORS_OF_A_VM = 100
"""The newest errors that are read from each log."""
SOUGHT_MAX = 20
"""The most objects of one name whose records are searched for."""
SENTENCES_MAX = 8
SENTENCE_LENGTH_MAX = 500
"""How much of a record's changes is shown. ``onezone audit`` prints them all."""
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
_SHARING = {"one.acl.addrule": "Share", "one.acl.delrule": "Stop sharing"}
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
        """Return the time of the last error in the log of the VM with this XML, or 0."""
        line = series.LOG.read(self.database.reader, _VM_ID(vm), having=_ERROR_LINE, most=1)
        return _LINE_TIME(line) if line else 0


class ActivityView(TaskView):
    """A page of events, newest first. ``id`` is a VM, and ``search`` a user's or object's name.

    The trail has no index. It is searched once, in steps; later reads see only its new records.
    """

    STEPS_MAX = 1000
    """The most search steps in one read. Each covers ``audit.SEARCHED_RECORDS`` records."""

    _basis: Hashable = None
    _seen = 0
    _records: list[tuple[int, Json]]
    _errors: dict[int, tuple[int, list[Json]]]

    @cached_property
    def _failed_vms(self) -> Selection:
        """The visible VMs that have had an error, the most recent error first.

        Terminated VMs are included only under the filter "failed".
        """

        def has_error(_oid: int, time: int) -> bool:
            """Return True if there is an error time, and it is at most a day in the future."""
            return 0 < time <= self.viewer.services.now() + RECENT_SECONDS

        column = self._error_time()
        pool = replace(POOLS["vms"], sorts={"error": column})
        if self.query.group == "failed":
            pool = replace(pool, method=_ALSO_ENDED)
        return Selection(self.viewer, self.shared.cache, pool, [(column, has_error)], "-error")

    def _error_time(self) -> Column:
        """Return the function that maps a VM's XML to the time of the last error in its log."""
        return _LastLoggedError(self.viewer.services.database)

    def stamp(self) -> Hashable:
        """Return a value that changes with the audit table, tasks, and the queried or any VM."""
        journal = self.shared.journal
        table = Vm.KIND.table
        oid = self.query.id
        vms = journal.of(table, oid) if oid >= 0 else journal.latest(table)
        return self.viewer.versions(RECORDS.name), vms, self._task_stamp()

    async def read(self) -> Json:
        """Return one page of audit records and failures, newest first, with paging flags.

        Results are cached in the view for the next read. Raises ``Failure`` for an unknown filter.
        """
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
        failures = list(self._failures)
        if query.group != "refused" and query.id < 0:
            call = viewer.call()
            failures += await failed_tasks.of_objects(call, names, subjects, query.until, end + 1)
        # A failure follows the call that it belongs to, also within the same second.
        events = [(failure["time"], failure) for failure in failures] + self._records
        events.sort(key=lambda event: event[0], reverse=True)
        return {
            "rows": await self._rows(names, events[query.offset : end]),
            "has_more": len(events) > end,
            "is_last_page": end == ROWS_MAX,
            "is_recorded": viewer.services.audit.is_enabled,
        }

    async def _rows(self, names: Names, events: list[tuple[int, Json]]) -> list[Json]:
        """Convert a page of records and failures to rows, without failures that a call's row shows.

        Those are left out only after paging, so that no row can slip between two pages.
        """
        states = await self._read_tasks([event.get("tasks", ()) for _, event in events])
        reported = {error for state in states for error in state.errors}
        rows = []
        for (time, event), state in zip(events, states, strict=True):
            if "call" in event:
                rows.append(_with_state(_of_record(names, time, event), state))
            elif event["source"] not in reported:
                if "seconds" not in event:  # The event is cached until its VM changes.
                    call = self.viewer.call()
                    event.update(failed_tasks.operation_of(call, event["id"], event["source"][1]))
                    await pause()
                rows.append(_of_failure(names, event))
        return rows

    async def _subjects(self, names: Names) -> list[tuple[str, int]] | None:
        """Return the type and ID of the queried VM, or of objects with the searched name or ID.

        A search returns at most ``SOUGHT_MAX`` visible objects. Returns None if the query has
        neither.
        """
        if self.query.id >= 0:
            return [("vm", self.query.id)]
        if name := self.query.search.strip():
            subjects = [(noun, oid) for noun in kinds() for oid in await names.find(noun, name)]
            if (wanted := parse_id(name)) is not None:
                subjects += [(noun, wanted) for noun in kinds() if names.of(noun, wanted)]
            return subjects[:SOUGHT_MAX]
        return None

    async def _read_records(self, subjects: list[tuple[str, int]] | None, most: int) -> None:
        """Prepend the audit records added since the last read to ``_records``, keeping ``most``.

        Unless ``subjects`` is None, only records with those objects or the searched name match.
        Does nothing under the filter "failed".
        """
        query = self.query
        call = self.viewer.call()
        if not _GROUPS[query.group]:
            return
        conditions: dict[str, tuple[Value, ...]] = {_GROUPS[query.group]: ()}
        if query.until:
            conditions["time < ?"] = (query.until,)
        name = query.search.strip() if query.id < 0 else ""
        uid = objects.named(call.reader, users.KIND, name) if name else None
        last = records.last_id(call.reader)
        new_records = list[tuple[int, Json]]()
        before = last + 1
        for _ in range(self.STEPS_MAX):
            wanted = audit.Search(conditions, subjects, uid, most - len(new_records), name)
            step, before = audit.newest(self.viewer.call(), wanted, self._seen, before)
            new_records += [(time, _summarized(record)) for time, record in step]
            has_beginning = query.id >= 0 and any(record["call"] in _NEW_VM for _, record in step)
            if not before or len(new_records) >= most or has_beginning:
                break
            await pause()
        self._records = (new_records + self._records)[:most]
        self._seen = last

    async def _read_failures(
        self, names: Names, subjects: list[tuple[str, int]] | None, most: int
    ) -> list[Json]:
        """Return the logged errors of the VMs in ``subjects``, newest first, and cache them by VM.

        If ``subjects`` is None, the VMs with the most recent errors are read. Each VM contributes
        up to ``most``. Returns [] under the filter "refused".
        """
        until = self.query.until
        journal = self.shared.journal
        if self.query.group == "refused":
            return []
        if subjects is None:
            await self._failed_vms.refresh()
            vms = self._failed_vms.ids("", 0, ROWS_MAX if until else most)
        else:
            vms = [oid for noun, oid in subjects if noun == "vm" and names.of(noun, oid)]
        cached = self._errors
        self._errors = {}
        for oid in vms:
            version = journal.of(Vm.KIND.table, oid)
            if oid not in cached or cached[oid][0] != version:
                cached[oid] = version, list(self._logged_errors(oid))[:most]
                await pause()
            self._errors[oid] = cached[oid]
        all_errors = [error for _, errors in self._errors.values() for error in errors]
        return sorted(all_errors, key=lambda error: error["time"], reverse=True)

    def _logged_errors(self, oid: int) -> Iterator[Json]:
        """Yield the errors in a VM's log, newest first, before ``query.until`` if that is set.

        Only the last ``ERRORS_OF_A_VM`` are read.
        """
        call = self.viewer.call()
        first = owners.first_line(call, oid)
        for line in lines.newest(call.reader, oid, _ERROR_LINE, ERRORS_OF_A_VM):
            if line.number < first:
                return
            if line.is_error and (not self.query.until or line.time < self.query.until):
                yield failed_tasks.of_line(oid, line)


class RecentActivityView(Paced, ActivityView):
    """The start page's activity: only the end of the audit trail, plus the last day's failures."""

    STEPS_MAX = 2

    def _error_time(self) -> Column:
        """Return the function that maps a VM's XML to the time in its current ERROR attribute.

        Only a failure that the VM still shows needs attention.
        """
        return columns.vm_error_time

    async def read(self) -> Json:
        """Return the latest events, plus the last error of a few VMs that failed within a day."""
        shown = await super().read()
        names = Names(self.viewer)
        since = self.viewer.services.now() - RECENT_SECONDS
        last: dict[int, Json] = {}
        for failure in self._failures:
            if failure["time"] > since:
                last.setdefault(failure["vm"], failure)
        failures = [_of_failure(names, latest) for latest in islice(last.values(), RECENT_VMS)]
        return shown | {"failures": failures}


def _summarized(record: Json) -> Json:
    """Return a record with a few sentences in place of its changes, which may be very long."""
    texts = list(islice(changes.of_record(record), SENTENCES_MAX + 1))
    shown = [text[:SENTENCE_LENGTH_MAX] for text in texts[:SENTENCES_MAX]]
    if shown != texts:
        shown.append(f"… See all: onezone audit --text --after {record['id'] - 1} --limit 1")
    return record | {"changes": shown, "objects": record["objects"][: comparing.OBJECTS_MAX]}


def _object(names: Names, noun: str, oid: int) -> Json:
    """Return an object's type, display noun, ID and name. The name is None if it is not visible."""
    return {"type": noun, "noun": changes.noun(noun), "id": oid, "name": names.of(noun, oid)}


def _of_failure(names: Names, failure: Json) -> Json:
    """Complete the event row of a stored failure with its status and object."""
    subject = _object(names, failure["source"][0], failure["id"])
    return {"result": "failed", "status": "failed", "object": subject, "others": []} | failure


def _with_state(row: Json, state: TaskState) -> Json:
    """Add the state of a call's tasks to its row."""
    if row["result"] == "refused":
        is_explained = state.status == "refused"
        return row | {
            "status": "refused",
            "reason": state.reason if is_explained else row["reason"],
        }
    if state.status == "refused":  # A scheduled action had nothing to do, and another was refused.
        state = TaskState("done")
    return row | task_progress.shown(state) | {"task": state.label or row["task"]}


def _missing(names: Names, record: Json) -> list[tuple[str, int]]:
    """Return the type and ID of the objects for whose lack a record's call may have been refused.

    These are the ones without a name, then or now. If there are none, they are the IDs of -1.
    """
    if record.get("error") != "NO_EXISTS":
        return []
    given = [(name.removesuffix("_id"), oid) for name, oid in record["parameters"].items()]
    given = [(noun, oid) for noun, oid in given if noun in kinds() and isinstance(oid, int)]
    known = {(it["type"], it["id"]): it.get("name") for it in record["objects"]}
    nameless = [
        subject
        for subject in dict.fromkeys([*known, *given])
        if subject[1] >= 0 and not (known.get(subject) or names.of(*subject))
    ]
    return nameless or [(noun, oid) for noun, oid in given if oid == -1]


def _refusal(method: str, error: str, missing: list[tuple[str, int]]) -> str:
    """Return a general explanation of an audit record's error code, or "" if it has none.

    ``missing`` is the result of ``_missing``. It explains the refusal if it has just one object.
    """
    if len(missing) == 1:
        noun, oid = missing[0]
        word = changes.noun(noun)
        return f"No {word} was chosen." if oid < 0 else f"There was no {word} #{oid}."
    return sentences.of_refusal(method, error)


def _listing(method: str) -> str:
    """Return a label such as "List users" if ``method`` reads a pool, and otherwise ""."""
    pool, is_listing, _ = method.partition("pool.info")
    noun = describing.type_in(pool)
    return f"List {changes.noun(noun)}s" if is_listing and noun in kinds() else ""


def _of_record(names: Names, time: int, record: Json) -> Json:
    """Convert an audit record into an event row.

    ``object`` is the object that the call acted on or created, and ``others`` are the visible ones
    that its parameters name.
    """
    method = record["call"]
    parameters = record["parameters"]
    listed = list(dict.fromkeys((it["type"], it["id"]) for it in record["objects"]))
    noun = _CREATED.get(method) or describing.type_in(method)
    own = next((it for it in listed if it[0] == noun), None)
    if own is None and not method.endswith(".allocate"):
        own = next(iter(listed), None)
    others = [it for it in listed if it != own and parameters.get(f"{it[0]}_id") == it[1]]
    task = _listing(method) or tasks.of_call(method, parameters)
    if method in _SHARING and (shared := [it for it in listed if it[0] != "acl"]):
        own, task = shared[0], _SHARING[method]
    error = record.get("error", "")
    former = {
        (subject["type"], subject["id"]): subject.get("name") for subject in record["objects"]
    }
    return {
        "key": record["id"],
        "time": time,
        "task": task,
        "object": own and _object(names, *own),
        "former_name": own and former[own],
        "author": sentences.author(record),
        "noun": changes.noun(noun) if noun in kinds() else "",
        "others": [shown for other in others if (shown := _object(names, *other))["name"]],
        "result": "refused" if error else "accepted",
        "reason": _refusal(method, error, _missing(names, record)),
        **{field: record[field] for field in ("user", "via", "service", "address", "changes")},
    }
