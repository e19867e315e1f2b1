"""Implements ``one.zone.handover`` and ``one.zone.promote``. Both may be repeated.

Unless a promotion is planned, it takes the precautions of a restore, because the last writes may be
lost.
"""

from collections.abc import Iterable, Iterator
from enum import StrEnum

from msgspec.structs import replace

from oned.base.advice import Advice, here
from oned.model import activation, standby
from oned.model.access.permissions import Right
from oned.model.accounts import protection
from oned.model.activation import Copy, Phase
from oned.model.audit import histories as audit
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error, unauthorized
from oned.model.calls.registry import Registry, integer, string
from oned.model.common import sealing, verbs
from oned.model.pools import xml
from oned.model.standby import Standby
from oned.model.tables import attributes, zone_history
from oned.model.zones import Zone
from oned.resources.federation import keys
from oned.resources.zone.restores import copies, original, precautions
from oned.resources.zone.restores.future import Future
from oned.resources.zone.standby import staleness, succession
from oned.resources.zone.standby.queries import ArchiveState, ask_archive

_ARCHIVE_SETTING = Advice(
    "ARCHIVE in this zone's oned.conf", kubernetes="spec.archive in this zone's OneZone"
)

LISTED_MAX = 20
"""The most hosts or VMs that a line of an answer names."""


class Mode(StrEnum):
    PLANNED = "planned"
    """Only after the primary's handover. Nothing is lost."""
    DISASTER = "disaster"
    """Without a handover, unless the primary is alive or the archive has more than the standby."""
    FORCE = "force"
    """Whatever the primary and the archive say."""
    DRILL = "drill"
    """Change nothing, and report what a promotion after a disaster would find."""


def register(registry: Registry) -> None:
    registry.write(
        "one.zone.handover",
        _hand_over,
        integer("id"),
        when_disabled=True,
        rights=verbs.needed(Right.ADMIN, Zone.KIND),
        summary="Stop writes for a standby, and answer 1 once all are archived (not in OpenNebula)",
    )
    registry.write(
        "one.zone.promote",
        _promote,
        *(integer("id"), string("mode")),
        when_disabled=True,
        rights=verbs.needed(Right.ADMIN, Zone.KIND),
        summary="Promote a standby, or run a drill, and report as XML (not in OpenNebula)",
    )


def _own_zone(call: Call, oid: int) -> Zone:
    """Load this zone.

    Raise ``Failure`` unless ``oid`` is its ID and the caller an administrator.
    """
    zone = call.load_authorized(Zone, oid, Right.ADMIN)
    if not call.caller.is_admin:
        raise unauthorized(call.caller.uid, "Only the group oneadmin may change a zone's role")
    if oid != call.zone_id:
        raise action_error(
            "A zone's role has to be changed through its own endpoints."
            f" This is zone {call.zone_id}"
        )
    return zone


def _hand_over(call: Call, oid: int) -> int:
    """Make this zone inactive and read-only. Return 1 once all writes are archived, and else 0.

    The first call always returns 0. Raises ``Failure`` if there is no working archive.
    """
    zone = _own_zone(call, oid)
    if standby.has_handed_over(call.reader):
        archive = ask_archive(call)
        if archive["error"]:
            raise action_error(
                f"Writes are stopped, but the archive lacks the last ones: {archive['error']}."
                f" Repeat this command, or cancel the handover with 'onezone activate {oid}'"
            )
        return int(not archive["is_behind"])
    activation.require_active(call.reader)
    if call.config.archive is None:
        raise action_error(f"Nothing was changed: a standby needs {_ARCHIVE_SETTING.fit(here())}")
    if error := ask_archive(call)["error"]:
        raise action_error(f"Nothing was changed: the archive cannot be written: {error}")
    draft = Draft(call)
    draft.put(attributes.ROWS, Copy(phase=Phase.INACTIVE, reason="it has handed over").row())
    history = zone_history.read(call.reader)
    draft.put(attributes.ROWS, attributes.Attribute(standby.HANDOVER, history))
    # Every transaction depends on the zone's row, so rewriting it makes those in flight run again
    # and see the handover.
    draft.commit(zone.update())
    return 0


def _promote(call: Call, oid: int, mode_name: str) -> str:
    """Make this standby an active zone, and return a report as XML.

    ``mode_name`` is "planned" (after a handover), "disaster" (without one), "force" (without checks
    of the primary and the archive), or "drill", which only reports. In a federation, oneadmin gets
    the primary's password, and the zone's federation key is replaced; if that is impossible, the
    report says so. Except for a drill, repeating the call on a promoted, active zone succeeds
    without a change.

    Raises:
        Failure: the mode is unknown, or the zone is not a complete standby. For "planned" and
            "disaster", also if the standby lags or the primary is alive, and for "planned" if the
            archive shows no handover, or the credentials are protected with a missing ``one_key``.
    """
    _own_zone(call, oid)
    try:
        mode = Mode(mode_name)
    except ValueError:
        raise action_error(f"The mode must be one of {', '.join(Mode)}") from None
    if standby.read(call.reader) is None:
        is_active = activation.phase(call.reader) is Phase.ACTIVE
        if is_active and standby.was_promoted(call.reader) and mode is not Mode.DRILL:
            return _answer(["It was promoted earlier"])
        raise action_error("Nothing was changed: this zone is not a standby")
    archive = ask_archive(call)
    position = standby.read(call.reader)
    copy = activation.inactive_copy(call.reader)
    assert position is not None
    assert copy is not None
    if position.is_partial:
        raise action_error(
            "Nothing was changed: this standby is starting again from a backup, and has only a part"
            " of it. Wait for the rest, or restore a backup: see 'onezone show'"
        )
    if mode is Mode.DRILL:
        return _drill(call, position, copy, archive)
    is_complete = standby.has_handover(call.reader) and not archive["is_behind"]
    findings = original.Findings()
    if mode is not Mode.FORCE:
        _require_entries(oid, mode, archive, is_complete=is_complete)
        findings = original.search(call, copy.endpoints)
    if findings.signs:
        raise action_error(
            f"Nothing was changed: {copies.summary(findings.signs)}. Run 'onezone handover {oid}'"
            " on the primary, or stop it. To take its hosts while it runs, use --force"
        )
    if mode is Mode.PLANNED:
        _require_key(call)
    draft = Draft(call)
    notes = [_position(call, position), *_key_problems(call)]
    draft.put(attributes.ROWS, replace(position, is_promoted=True, admin=None).row())
    copies.put_active(draft, copy, findings.unasked)
    if findings.unasked:
        notes.append(f"These hosts are asked again before use: {_listed(findings.unasked)}")
    if archive["error"]:
        notes.append(f"The archive was not read to its end: {archive['error']}")
    # Unless it has read the archive's end, the standby cannot know that the handover still holds.
    is_planned = is_complete and not archive["error"] and mode is Mode.PLANNED
    nested = call.again()
    first = Draft(nested)
    notes += _replace_key(first)
    if is_planned:
        first.commit()
        notes.append("The primary has handed over: nothing is lost")
    else:
        notes += _precautions(precautions.take(first, _future(position)))
    record = audit.begin_in(call, "handover" if is_planned else "standby")
    draft.commit(*nested.changes, *succession.take_place(draft, position), *record)
    return _answer([*notes, *succession.notes(call, position, is_planned=is_planned)])


def _future(position: Standby) -> Future:
    """Return a ``Future`` that says up to which of the primary's entries the standby has applied.

    The precautions use it to recognize newer VM definitions on the hosts. It has no other later
    data.
    """
    rebuilds = position.history.partition(".")[0].split("-")[2:]
    return Future(known=dict.fromkeys(rebuilds, position.index), time=position.time_us // 10**6)


def _replace_key(draft: Draft) -> list[str]:
    """Replace a federated zone's key in ``draft`` if possible, and return notes on the outcome."""
    if reason := keys.replace(draft):
        return [f"Keep the primary down: other zones still accept its key, because {reason}"]
    note = "A promotion replaces the zone's federation key, so the other zones refuse the primary"
    return [note] if draft.call.membership.epoch else []


def _require_entries(oid: int, mode: Mode, archive: ArchiveState, *, is_complete: bool) -> None:
    """Raise ``Failure`` if the standby lags behind the archive, or a planned handover is unproven.

    ``is_complete`` says that the standby has applied the handover, and the archive has nothing
    more.
    """
    if archive["is_behind"]:
        raise action_error(
            "Nothing was changed: the archive has changes that this standby lacks:"
            f" {archive['error'] or 'it is still catching up'}. To do without them, use --force"
        )
    if mode is Mode.PLANNED and (archive["error"] or not is_complete):
        reason = archive["error"] or f"run 'onezone handover {oid}' on the primary first"
        raise action_error(
            f"Nothing was changed: the archive shows no handover: {reason}. If the primary is lost,"
            " use --disaster, which loses the changes that were not archived"
        )


def _require_key(call: Call) -> None:
    """Raise ``Failure`` if the credentials are protected, and this server lacks ``one_key``."""
    if protection.is_on(call.reader) and (problem := next(_key_problems(call), None)):
        raise action_error(
            f"Nothing was changed. {problem}. Copy the key to every server of this standby."
            " If it is lost, use --disaster"
        )


def _drill(call: Call, position: Standby, copy: Copy, archive: ArchiveState) -> str:
    """Return as XML what a promotion after a disaster would find and do. Nothing is changed."""
    findings = original.search(call, copy.endpoints)
    lag, stale = staleness.measure(call, findings, archive)
    problems = [*filter(None, [archive["error"] or stale]), *_key_problems(call)]
    if archive["is_behind"] and not archive["error"]:
        problems.append("The standby is still catching up")
    if findings.unasked:
        problems.append(f"These hosts cannot be reached over SSH: {_listed(findings.unasked)}")
    alive = f"The primary is alive: {copies.summary(findings.signs)}" if findings.signs else ""
    notes = [_position(call, position), f"Its lag is {lag} s"]
    notes += [alive or "There is no sign of the primary"]
    trial = Draft(call.again())
    notes += _replace_key(trial)
    notes += _precautions(precautions.take(trial, _future(position)))
    notes += succession.notes(call, position, is_planned=False)
    return _answer(notes, problems)


def _position(call: Call, position: Standby) -> str:
    """Return a sentence about the standby's last applied entry and its age."""
    return (
        f"The standby has applied history {position.history} to entry {position.index}; its last"
        f" change is {max(call.now - position.time_us // 1_000_000, 0)} s old"
    )


def _key_problems(call: Call) -> Iterator[str]:
    """Yield a message if this server lacks the primary's encryption key, ``one_key``."""
    if not sealing.is_zones_key(call.reader, call.reader.cipher):
        unusable = "encrypted attributes"
        if protection.is_on(call.reader):
            unusable = f"login tokens, second factors, other protected credentials and {unusable}"
        yield f"This server lacks the primary's one_key, so {unusable} cannot be used"


def _precautions(findings: precautions.Findings) -> Iterator[str]:
    """Yield notes on the held operations, skipped actions, and the comparison with the hosts."""
    for heading, ids in (
        ("After a disaster, the operations of these VMs wait for 'onevm recover'", findings.held),
        ("Overdue scheduled actions of these VMs get skipped", findings.skipped),
    ):
        if ids:
            yield f"{heading}: {_listed(ids)}"
    if findings.has_hosts:
        yield "After a disaster, the zone compares itself with its hosts: see 'onezone reclaim'"


def _listed(names: list[str] | list[int]) -> str:
    """Join the first ``LISTED_MAX`` names with commas, and count the rest."""
    more = len(names) - LISTED_MAX
    return ", ".join(map(str, names[:LISTED_MAX])) + (f" and {more} more" if more > 0 else "")


def _answer(notes: Iterable[str], problems: Iterable[str] = ()) -> str:
    """Render notes and problems as the XML element PROMOTION."""
    fields = [*(("NOTE", it) for it in notes), *(("PROBLEM", it) for it in problems)]
    inner = "".join(f"<{tag}>{xml.escape(text)}</{tag}>" for tag, text in fields)
    return f"<PROMOTION>{inner}</PROMOTION>"
