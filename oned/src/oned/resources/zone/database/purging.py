"""Implements ``one.zone.purge``, which deletes old data, one bounded batch at a time.

A batch starts at the ID or key ``first``. The returned ``Batch`` says where to continue, and how
much was deleted. A *row series* is a table of numbered rows for each VM: its history records or log
lines.

Accounting has rows of its own, from which showback is computed when it is read. They outlast a VM
and its history, so that no bill changes, and are deleted only by whole months.
"""

# ruff: noqa: S608  # the statements are made of constants

import re
from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

from oned.model import comparison
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import wrong_parameter
from oned.model.calls.registry import Registry, integer, string
from oned.model.common import verbs
from oned.model.leaps import Leaps
from oned.model.pools import xml
from oned.model.pools.paths import BodyPath
from oned.model.tables import counters, rows, series
from oned.model.tables.series import HISTORY, LOG, Series
from oned.model.vm_states import State
from oned.resources.usage.accounting import months
from oned.resources.vms.definition.allocation import RESOURCE
from oned.resources.vms.history import ledger
from oned.resources.vms.history.ledger import LEDGER
from oned.resources.vms.history.spans import NEVER, OPEN_SCALE, SPANS, Billed
from oned.resources.vms.model import HistoryRecord, Vm
from oned.resources.zone.database import access

VMS_MAX = 64
ROWS_MAX = 512
"""A batch examines at most ``VMS_MAX`` VMs, and deletes about ``ROWS_MAX`` rows."""

LOG_LINES_KEPT = 20
END = -1

_IN_USE = (
    *((table, "vm") for table in ("placements", "operations", "host_leftovers")),
    *((table, "vm") for table in ("resched_marks", "guest_commands", "vm_backups")),
    ("backupjob_moves", "vm"),
    ("network_updates", "vm_id"),
)
"""While a VM has one of these rows, the leader has work left that reads it."""

# Untracked, so that calls do not wait for batches. A VM is read again before it is deleted.
_VMS = rows.loose(
    Vm.KIND.table,
    "SELECT oid, state FROM vm_pool INDEXED BY vm_pool_access"
    " WHERE oid BETWEEN ? AND ? ORDER BY oid LIMIT ?",
)
_BUSY = rows.loose(
    Vm.KIND.table,
    " UNION ".join(
        f"SELECT {vm} FROM {table} WHERE {vm} BETWEEN ?1 AND ?2" for table, vm in _IN_USE
    ),
)
_ACCOUNTS = rows.loose(
    LEDGER.name, "SELECT oid, etime FROM vm_accounting WHERE oid >= ? ORDER BY oid LIMIT ?"
)
_HOLDINGS = rows.loose(
    SPANS.name,
    "SELECT kind, oid, part FROM usage_spans INDEXED BY usage_spans_hid_scale_stime"
    f" WHERE hid = -1 AND scale IN {tuple(range(OPEN_SCALE))} AND stime < ?1"
    f" AND part BETWEEN {NEVER} AND {NEVER} + ?1 LIMIT ?2",
)
_NUMBER = re.compile(r"-?[0-9]{1,18}")
_TIME = BodyPath(None, "TIME")


class Batch(NamedTuple):
    """The key at which the next batch begins, or ``END``, and the number of things deleted."""

    following: int
    deleted: int


class Period(NamedTuple):
    """A time range in Unix seconds, which includes ``start`` and excludes ``end``."""

    start: int
    end: int

    def has(self, time: int) -> bool:
        """Return True if ``start <= time < end``."""
        return self.start <= time < self.end


_ALWAYS = Period(-(2**63), 2**63)


def _vms(call: Call, first: int, last: int) -> tuple[list[tuple[int, bool]], int]:
    """List up to ``VMS_MAX`` VMs with IDs from ``first`` to ``last``, inclusive.

    Returns:
        A list of ``(VM ID, whether it is DONE)``, and the ID at which to continue, or ``END``.
    """
    states = call.reader.rows(*_VMS(first, last, VMS_MAX))
    vms = [(int(oid or 0), state == State.DONE.value[0]) for oid, state in states]
    return vms, vms[-1][0] + 1 if len(vms) == VMS_MAX else END


def _oldest(call: Call, of: Series, oid: int, *, kept: int) -> Iterator[tuple[int, str]]:
    """Yield the key and body of a VM's rows in a series, oldest first, except the last ``kept``."""
    between = f"FROM {of.table} WHERE oid >= ? AND oid <= ? ORDER BY oid"
    newest = rows.loose(of.table, f"SELECT oid {between} DESC LIMIT 1 OFFSET ?")
    page = rows.loose(of.table, f"SELECT oid, body {between} LIMIT ?")
    first = series.key(oid, 0)
    for (last,) in call.reader.rows(*newest(first, series.key(oid + 1, 0) - 1, kept)):
        while page_rows := call.reader.rows(*page(first, last, VMS_MAX)):
            yield from ((int(key or 0), str(body)) for key, body in page_rows)
            first = int(page_rows[-1][0] or 0) + 1


class _Deletions:
    """Deletes rows of a VM's series until the batch is full."""

    def __init__(self, draft: Draft) -> None:
        self._draft = draft
        self.rows = {HISTORY: 0, LOG: 0}

    def delete(
        self,
        of: Series,
        oid: int,
        period: Period = _ALWAYS,
        kept: int = 0,
        times: Callable[[str], Sequence[int]] = lambda _body: (0,),
    ) -> bool:
        """Delete a VM's rows of a series within ``period``, except the newest ``kept``.

        ``times`` reads the timestamps from a row's body. Returns False if the batch became full
        before all were deleted.
        """
        for key, body in _oldest(self._draft.call, of, oid, kept=kept):
            if max(span := times(body)) >= period.end:
                break
            if min(span) >= period.start:
                if sum(self.rows.values()) >= ROWS_MAX:
                    return False
                self._draft.clear(of.rows, key)
                self.rows[of] += 1
        return True


def done_vms(draft: Draft, period: Period, first: int, last: int) -> Batch:
    """Delete a batch of the VMs that ended in a period, with their history and log.

    A VM with many rows takes several batches. One that the leader still works on is skipped.
    """
    call = draft.call
    deletions = _Deletions(draft)
    count = 0
    vms, following = _vms(call, first, last)
    busy = {oid for (oid,) in call.reader.rows(*_BUSY(first, vms[-1][0]))} if vms else set()
    for oid in (oid for oid, is_done in vms if is_done and oid not in busy):
        vm = call.load(Vm, oid)
        if vm.lifecycle_state is State.DONE and period.has(vm.etime):
            if not (deletions.delete(LOG, oid) and deletions.delete(HISTORY, oid)):
                return Batch(oid, count)
            _close_account(draft, vm)
            comparison.PRESUMED.put(draft, oid, None)
            verbs.remove(draft, RESOURCE, vm)
            count += 1
    return Batch(following, count)


def _close_account(draft: Draft, vm: Vm) -> None:
    """Close the accounting row of a VM's last history record, if it has one.

    An edit of the VM's state may have left it open, and an open row needs the VM to exist.
    """
    if vm.record and draft.get(LEDGER, series.key(vm.oid, vm.record.seq)):
        vm.record.close(vm.etime or draft.call.now)
        ledger.close(draft, vm.record)


def _record_times(body: str) -> tuple[int, int]:
    """Return the start and end time in a history record's XML."""
    record = HistoryRecord.parse(body)
    return record.stime, record.etime


def _line_times(body: str) -> list[int]:
    """Return the time in a log line's XML, as a list of one."""
    return [_TIME.number(body, 0)]


def _prune(deletions: _Deletions, oid: int, period: Period) -> bool:
    """Delete a VM's history records and log lines within ``period``.

    Its last two history records and its last ``LOG_LINES_KEPT`` log lines always stay.

    Returns False if the batch became full first.
    """
    # The last record is in the VM's body, so keeping one row keeps two records.
    is_pruned = deletions.delete(HISTORY, oid, period, 1, _record_times)
    return is_pruned and deletions.delete(LOG, oid, period, LOG_LINES_KEPT, _line_times)


def history(draft: Draft, period: Period, first: int, last: int) -> Batch:
    """Delete a batch of the history records and log lines within ``period``.

    Each VM keeps its last two history records and its last ``LOG_LINES_KEPT`` log lines. The
    returned count covers only history records.
    """
    deletions = _Deletions(draft)
    vms, following = _vms(draft.call, first, last)
    unfinished = (oid for oid, _ in vms if not _prune(deletions, oid, period))
    return Batch(next(unfinished, following), deletions.rows[HISTORY])


def history_by_creation(draft: Draft, period: Period, first: int, last: int) -> Batch:
    """Delete a batch of the history and log of the live VMs that were created within ``period``.

    Each VM keeps its last two history records and its last ``LOG_LINES_KEPT`` log lines. The
    returned count covers only history records.
    """
    deletions = _Deletions(draft)
    vms, following = _vms(draft.call, first, last)
    live = (oid for oid, is_done in vms if not is_done)
    chosen = (oid for oid in live if period.has(draft.call.load(Vm, oid).stime))
    unfinished = (oid for oid in chosen if not _prune(deletions, oid, _ALWAYS))
    return Batch(next(unfinished, following), deletions.rows[HISTORY])


def accounting(draft: Draft, period: Period, first: int, _last: int) -> Batch:
    """Delete a batch of the bills and accounting rows of the months that end by ``period.end``."""
    before = months.forget(draft, min(period.end, draft.call.now))
    if bills := months.forget_imported(draft, before, ROWS_MAX):
        return Batch(first, bills)
    last_end = Leaps(draft.call).recorded(before)
    has_spans = draft.call.has(SPANS.level)
    if has_spans and (held := draft.call.reader.rows(*_HOLDINGS(last_end, ROWS_MAX))):
        for holding in held:
            draft.clear(SPANS, *holding)
        return Batch(first, len(held))
    accounts = draft.call.reader.rows(*_ACCOUNTS(first, ROWS_MAX))
    ended = [key for key, etime in accounts if 0 < int(etime or 0) <= last_end]
    for key in ended:
        draft.clear(LEDGER, key)
        if has_spans:
            draft.clear(SPANS, Billed.VM.value, *divmod(int(key or 0), series.key(1, 0)))
    return Batch(int(accounts[-1][0] or 0) + 1 if len(accounts) == ROWS_MAX else END, len(ended))


KINDS = {
    "done": done_vms,
    "history": history,
    "history-by-creation": history_by_creation,
    "accounting": accounting,
}


def purge(call: Call, kind: str, period: Period, first: int, last: int = counters.OID_MAX) -> Batch:
    """Delete one batch of old data, from the key ``first`` on, and commit. This is idempotent.

    ``kind`` is "done" (terminated VMs), "history", "history-by-creation" or "accounting".
    """
    with Draft(call) as draft:
        return KINDS[kind](draft, period, first, last)


def register(registry: Registry) -> None:
    registry.write(
        "one.zone.purge",
        _purge,
        *(string("data"), string("from"), string("until"), string("cursor"), integer("vm_id")),
        when_disabled=True,
        rights=access.RIGHTS,
        summary="Delete a batch of old data, and answer where to continue (not in OpenNebula)",
    )


def _purge(call: Call, kind: str, start: str, end: str, cursor: str, vm_id: int) -> str:  # noqa: PLR0917
    """Validate the API's arguments, purge one batch, and return its cursor and count as XML.

    The cursor is empty after the last batch. A negative ``vm_id`` selects all VMs.
    """
    access.authorize(call)
    if kind not in KINDS:
        raise wrong_parameter(f"The data to purge must be one of {', '.join(KINDS)}")
    # XML-RPC's integers end in 2038, and are too small for the keys of a series.
    if not all(map(_NUMBER.fullmatch, (start, end, cursor or "0"))):
        raise wrong_parameter("Times must be seconds since 1970, and the cursor that of an answer")
    if (period := Period(int(start), int(end))).start > period.end:
        raise wrong_parameter("The end time is before the start time")
    if KINDS[kind] is accounting and (period.start > 0 or vm_id >= 0):
        raise wrong_parameter("Accounting is purged for all VMs, and from its beginning")
    keys = (call.load(Vm, vm_id).oid,) * 2 if vm_id >= 0 else (int(cursor or 0), counters.OID_MAX)
    batch = purge(call, kind, period, *keys)
    cursor = "" if batch.following == END else str(batch.following)
    return xml.record("PURGE", {"cursor": cursor, "count": batch.deleted})
