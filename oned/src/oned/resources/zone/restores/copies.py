"""Keeps a restored zone, a copy, away from the hosts while its original may be alive.

The copy asks the original's servers and the hosts once, and becomes active by itself if it finds no
sign of the original. Otherwise it stays inactive until an administrator activates it: a later
outage of the original is no consent. A host that did not answer is marked as *unasked*, and is
asked before the zone first connects to it.

A database whose whole directory has moved looks for its original in the same way. It counts as
restored only if it finds one, or lacks something that a host has seen: see ``reverts``.
"""

from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from oned.agent.protocol.records import Stamp
from oned.model import activation, standby, takeover
from oned.model.activation import Copy, Phase
from oned.model.calls import reason_codes
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error
from oned.model.federation import membership
from oned.model.tables import attributes
from oned.model.tables.entry import Reader, Statement
from oned.model.zones import Zone
from oned.resources.zone.restores import original

KEPT_INACTIVE = "it was restored with the option 'inactive'"


def marked(
    reader: Reader,
    *,
    inactive: bool = False,
    asks_servers: bool = True,
    moved_from: Stamp | UnsetType = UNSET,
) -> tuple[Statement, ...]:
    """Return the statements that mark a database as a copy, and save the original's endpoints.

    They also delete any host's report that another zone has taken over. ``reader`` must still list
    the original's servers. With ``inactive``, the copy never activates itself. A zone that was
    imported from OpenNebula and is not active yet gets no statements. Without ``asks_servers``,
    only the hosts will be asked. ``moved_from`` is where a database stood that has only moved.
    """
    zone = Zone.load(reader, membership.zone_id(reader))
    if zone is None or activation.is_inactive_import(reader):
        return ()  # only a person activates it anyway
    before = activation.inactive_copy(reader) or Copy()
    endpoints = (*before.endpoints, *endpoints_of(zone)) if asks_servers else ()
    copy = replace(before, endpoints=tuple(dict.fromkeys(endpoints)), moved_from=moved_from)
    if inactive:
        copy = replace(copy, phase=Phase.INACTIVE, reason=KEPT_INACTIVE, reason_code=UNSET)
    return (*attributes.put(*copy.row()), attributes.delete(takeover.NAME))


def endpoints_of(zone: Zone) -> tuple[str, ...]:
    """Return the XML-RPC URLs of a zone and its servers."""
    urls = [server.get("ENDPOINT", "") for server in zone.servers.values()]
    return tuple(filter(None, (*urls, zone.template.get("ENDPOINT"))))


def settle(call: Call) -> None:
    """If the copy is still undecided, look for its original, and store it as active or inactive."""
    if (copy := activation.inactive_copy(call.reader)) and copy.phase is Phase.ASKING:
        with Draft(call) as draft:
            findings = original.search(call, copy.endpoints)
            if findings.signs:
                _keep_inactive(draft, copy, findings.signs)
            else:
                put_active(draft, copy, findings.unasked)


def activate(call: Call, copy: Copy, *, check_only: bool, force: bool) -> original.Findings:
    """Look for the original again, activate the copy unless ``check_only``, and return the
    findings.

    With ``force``, no server or host is asked, now or later.

    Raises:
        Failure: the copy is a standby, or it is to be activated without ``force`` while the
            original shows signs of life.
    """
    if standby.read(call.reader) is not None:
        raise activation.refusal(call.reader)
    findings = original.Findings() if force else original.search(call, copy.endpoints)
    if check_only:
        return findings
    if findings.signs:
        raise action_error(
            f"Nothing was changed: {summary(findings.signs)}. Stop the original zone first. To take"
            f" its hosts for good while it runs: onezone activate {call.zone_id} --force"
        )
    with Draft(call) as draft:
        put_active(draft, copy, findings.unasked)
    return findings


def is_unasked(call: Call, host: str) -> bool:
    """Whether the host must be asked before the zone connects to it."""
    return attributes.read(call.reader, _unasked(host)) is not None


def ask_first(draft: Draft, host: str) -> None:
    """Mark a host as unasked in ``draft``, so that it is asked before the zone connects to it."""
    draft.put(attributes.ROWS, attributes.Attribute(_unasked(host), host))


def is_unasked_row(name: str) -> bool:
    """Return True if the system attribute ``name`` marks a host as unasked."""
    return name.startswith(_unasked(""))


def note_answer(call: Call, host: str, signs: list[str], reason_code: str = "") -> None:
    """Make the zone inactive if a host reports ``signs``, and store ``reason_code`` as the cause.

    Otherwise clear the host's unasked mark.
    """
    with Draft(call) as draft:
        if signs:
            _keep_inactive(draft, activation.read_copy(call.reader) or Copy(), signs, reason_code)
        elif is_unasked(call, host):
            draft.delete(attributes.ROWS, _unasked(host))


def put_active(draft: Draft, copy: Copy, unasked: list[str]) -> None:
    """Store the copy as active in ``draft``, and mark exactly the hosts ``unasked`` as unasked.

    This also deletes any record that the zone has handed over to a standby, or that another zone
    has taken over.
    """
    draft.delete(attributes.ROWS, standby.HANDOVER)
    draft.delete(attributes.ROWS, takeover.NAME)
    active = replace(copy, phase=Phase.ACTIVE, reason="", reason_code=UNSET)
    draft.put(attributes.ROWS, active.row())
    for host in original.hosts(draft.call):
        if host in unasked:
            ask_first(draft, host)
        elif is_unasked(draft.call, host):
            draft.delete(attributes.ROWS, _unasked(host))


def _keep_inactive(draft: Draft, copy: Copy, signs: list[str], reason_code: str = "") -> None:
    """Store the copy as inactive because of ``signs``, and delete any report of a takeover."""
    draft.delete(attributes.ROWS, takeover.NAME)
    inactive = replace(copy, phase=Phase.INACTIVE, reason=summary(signs), reason_code=reason_code)
    if reason_code == reason_codes.ReasonCode.TAKEN_OVER:  # That is a successor, not an original.
        inactive = replace(inactive, moved_from=UNSET)
    draft.put(attributes.ROWS, inactive.row())


def summary(signs: list[str]) -> str:
    """Return the first sign, followed by the number of further ones."""
    return signs[0] + (f" (and {len(signs) - 1} more)" if signs[1:] else "")


def _unasked(host: str) -> str:
    """Return the name of the system attribute that marks a host as unasked."""
    return f"COPY_UNASKED_{host}"
