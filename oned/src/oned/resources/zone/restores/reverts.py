"""Detects that the volumes of all servers were rolled back, and treats the zone as a restored one.

The servers cannot tell by themselves, so leaders leave a ``Mark`` with a committed Raft index on
hosts and on the EndpointSlice. A leader's log has every committed entry. After a cold start, in
which all servers were down, a mark beyond that log is therefore evidence of a loss. The zone then
begins a new history, which is the ID of its data. ``oned.server.reverts`` does the I/O.

A host's mark is read only once after each cold start, so it cannot disturb a running zone.

A database that was only moved is checked in the same way. For it, a live original is evidence too.
"""

import re
from collections.abc import Mapping
from typing import NamedTuple, Self

import msgspec
from msgspec.structs import replace

from oned.agent.protocol.records import Stamp
from oned.model import activation, takeover
from oned.model.activation import Copy, Phase
from oned.model.audit import histories as audit
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.json_rows import JsonRows
from oned.model.tables import attributes, zone_history
from oned.model.tables.entry import Reader
from oned.model.zones import Zone
from oned.resources.zone.restores import baseline, copies, original, precautions
from oned.resources.zone.restores.future import Future
from oned.resources.zone.restores.testimony import HostToken, Testimony

NAME = "COLD_START"

_MARK = re.compile(r"([0-9a-f.]+):([0-9]{1,19}):([0-9a-f]*)")


class Mark(NamedTuple):
    """Says that a history has committed an entry, after the cold start with the ID ``start``."""

    history: str
    applied: int
    start: str

    @classmethod
    def parse(cls, text: str) -> Self | None:
        """Parse ``history:applied:start``. Return None if the text has another form."""
        parts = _MARK.fullmatch(text)
        return cls(parts[1], int(parts[2]), parts[3]) if parts else None

    def __str__(self) -> str:
        return f"{self.history}:{self.applied}:{self.start}"


class ColdStart(msgspec.Struct, frozen=True):
    """The check after a history's last cold start. Each new leader continues it.

    Attributes:
        account: the UID of the pods' ServiceAccount, which no restored namespace keeps.
        id: tells later marks from lost ones. One machine may be known by two names.
        kept: the last entry that the zone had when it started.
        unasked: the hosts that have not shown their mark since.
        is_asking: the zone still waits for them.
        evidence: why the zone must begin a new history.
    """

    history: str
    account: str = ""
    id: str = ""
    kept: int = 0
    unasked: tuple[str, ...] = ()
    is_asking: bool = False
    evidence: str = ""

    @property
    def holds_zone(self) -> bool:
        """Whether the zone must wait, because hosts are still being asked or a loss was found."""
        return self.is_asking or bool(self.evidence)

    def has_lost(self, mark: Mark) -> bool:
        """Return True if a mark from before this cold start shows an entry that the zone lacked."""
        return mark.history == self.history and mark.start != self.id and mark.applied > self.kept


_ROW = JsonRows(NAME, ColdStart)


def read(reader: Reader) -> ColdStart:
    """Return the state of the check after the last cold start, or an empty one if none is stored.

    A row of another history, as from a backup or a primary, is ignored.
    """
    stored = _ROW.get(reader)
    history = zone_history.read(reader)
    start = stored if stored and stored.history == history else ColdStart(history)
    if (sign := disproof_of_move(reader)) and (moved := activation.moved_from(reader)):
        return replace(start, evidence=sign, kept=max(start.kept, moved.applied))
    return start


def disproof_of_move(reader: Reader) -> str:
    """Return the sign of its original that a database has found while it counts as only moved.

    The result is "" for any other database.
    """
    copy = activation.inactive_copy(reader)
    return copy.reason if copy and copy.moved_from is not msgspec.UNSET else ""


def note_account(call: Call, account: str) -> None:
    """Store ``account``, the UID of the pods' Kubernetes ServiceAccount, without checking it.

    This is for a zone that has kept running. Another UID after a cold start is evidence of a
    restore.
    """
    _store(call, replace(read(call.reader), account=account))


def open_check(call: Call, kept: int, account: str) -> None:
    """Store a cold start at the Raft index ``kept``, with all hosts still to be asked.

    A changed ServiceAccount UID (``account``) counts as evidence. Nothing changes if there is
    evidence already.
    """
    before = read(call.reader)
    hosts = tuple(original.hosts(call))
    if before.evidence:
        return
    start = ColdStart(before.history, account, call.fresh[:8], kept, hosts, is_asking=bool(hosts))
    if account and before.account and account != before.account:
        start = replace(start, evidence="its ServiceAccount was created again while it was down")
    _store(call, start)


def note_slice(call: Call, text: str) -> None:
    """Store evidence of a loss if the mark ``text`` shows a lost entry or a newer history.

    It must be the mark that the EndpointSlice had before this server wrote to it.
    """
    start = read(call.reader)
    mark = Mark.parse(text)
    if mark and (start.has_lost(mark) or zone_history.is_older(start.history, than=mark.history)):
        _store(call, replace(start, evidence=f"its EndpointSlice has seen entry {mark.applied}"))


def note_hosts(call: Call, outputs: Mapping[str, str], term: int) -> None:
    """Check the hosts' marks, store any evidence of a loss, and end the zone's wait for hosts.

    ``outputs`` has the output of ``testimony.script`` by host. Hosts that did not answer stay
    listed, to be asked later. A Raft term above this leader's ``term`` is evidence too. A deposed
    leader would also see such a term, but cannot commit this change.
    """
    start = read(call.reader)
    moved = activation.moved_from(call.reader)
    evidence = start.evidence
    unasked = []
    for host in start.unasked:
        if (answer := Testimony.parse(outputs.get(host, ""))) is None:
            unasked.append(host)
        elif answer.token and (lost := _find_loss(start, answer.token, term, moved)):
            evidence = evidence or f"host {host} has seen {lost}"
    _store(call, replace(start, unasked=tuple(unasked), is_asking=False, evidence=evidence))


def _find_loss(start: ColdStart, token: HostToken, term: int, moved: Stamp | None) -> str:
    """Return what a host's token shows the zone to have lost, such as "entry 42", or else ""."""
    mark = Mark.parse(token.mark)
    if token.history == start.history:
        if mark and start.has_lost(mark):
            return f"entry {mark.applied}"
        return "a later term" if token.term > term else ""
    is_successor = start.history in token.retired or zone_history.is_older(
        start.history, than=token.history
    )
    if moved is None or is_successor:  # A zone that has taken over keeps its hosts.
        return ""
    # The move has begun a new history, and the host still has the token of an earlier one.
    if mark and mark.history == moved.history and mark.applied > moved.applied:
        return f"entry {mark.applied}"
    return "another copy" if zone_history.is_older(moved.history, than=token.history) else ""


def begin_history(call: Call, future: Future) -> None:
    """If there is evidence of a loss, begin a new history, and treat the zone as restored.

    An active zone becomes inactive until it has checked that no other copy of it is running. It
    also holds back pending actions, and starts to compare its database with the hosts. ``future``
    has what is known of the lost changes.
    """
    if not read(call.reader).evidence:
        return
    draft = Draft(call)
    nested = call.again()
    zone = call.view(Zone, call.zone_id)
    _ROW.put(draft, "", None)
    changes = [zone_history.reverted(call.reader, call.now, call.fresh[:8])]
    copy = activation.inactive_copy(call.reader)
    if moved := activation.moved_from(call.reader):
        future.point = moved
        future.known[baseline.short_name(moved.history)] = moved.applied
    # Any other copy has had its precautions at startup.
    if moved or activation.phase(call.reader) is Phase.ACTIVE:
        own = {server.get("ENDPOINT") for server in zone.servers.values()}
        others = tuple(url for url in copies.endpoints_of(zone) if url not in own)
        copy = replace(copy or Copy(endpoints=others), moved_from=msgspec.UNSET)
        draft.put(attributes.ROWS, copy.row())
        draft.delete(attributes.ROWS, takeover.NAME)
        precautions.take(Draft(nested), future)
        call.ids.update(nested.ids)
        cause = "copied database" if moved else "reverted volumes"
        changes += [*nested.changes, *audit.begin_in(call, cause)]
    call.replicates = True
    draft.commit(*changes)


def _store(call: Call, start: ColdStart) -> None:
    """Store the state of the cold start check."""
    with Draft(call) as draft:
        _ROW.put(draft, "", start)
