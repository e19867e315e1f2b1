"""A copy of a zone leaves the hosts to its original for as long as that may be alive.

The copy asks once, and becomes active by itself if it finds no sign of the original. Otherwise it
stays inactive until an administrator activates it: a later outage of the original is no consent.
A host that could not be asked then is asked before its first connection.
"""

from __future__ import annotations

from msgspec.structs import replace

from oned.model import activation, standby, takeover
from oned.model.activation import Copy, Phase
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error
from oned.model.federation import membership
from oned.model.tables import attributes
from oned.model.tables.entry import Reader, Statement
from oned.model.zones import Zone
from oned.resources.zone.restores import original

KEPT_INACTIVE = "it was restored with the option 'inactive'"


def marked(reader: Reader, *, inactive: bool = False) -> tuple[Statement, ...]:
    """Return what makes a copy of this content, while it still lists the original's servers.

    This is written at every zone level: a server that does not know the row ignores it.
    """
    zone = Zone.load(reader, membership.zone_id(reader))
    if zone is None or activation.is_inactive_import(reader):
        return ()  # only a person activates it anyway
    before = activation.inactive_copy(reader) or Copy()
    endpoints = (*before.endpoints, *endpoints_of(zone))
    copy = replace(before, endpoints=tuple(dict.fromkeys(endpoints)))
    if inactive:
        copy = replace(copy, phase=Phase.INACTIVE, reason=KEPT_INACTIVE)
    return (*attributes.put(*copy.row()), attributes.delete(takeover.NAME))


def endpoints_of(zone: Zone) -> tuple[str, ...]:
    """Return the XML-RPC URLs of a zone and its servers."""
    urls = [server.get("ENDPOINT", "") for server in zone.servers.values()]
    return tuple(filter(None, (*urls, zone.template.get("ENDPOINT"))))


def settle(call: Call) -> None:
    """Decide whether a copy that is asking becomes active."""
    if (copy := activation.inactive_copy(call.reader)) and copy.phase is Phase.ASKING:
        with Draft(call) as draft:
            found = original.search(call, copy.endpoints)
            if found.signs:
                _keep_inactive(draft, copy, found.signs)
            else:
                put_active(draft, copy, found.unasked)


def activate(call: Call, copy: Copy, *, check_only: bool, force: bool) -> original.Findings:
    """Ask again, and activate the copy. ``force`` asks nobody, now or later.

    Raises:
        Failure: the original is alive, or the copy is a standby.
    """
    if standby.read(call.reader) is not None:
        raise activation.refusal(call.reader)
    found = original.Findings() if force else original.search(call, copy.endpoints)
    if check_only:
        return found
    if found.signs:
        raise action_error(
            f"Nothing was changed: {summary(found.signs)}. Stop the original zone first. To take"
            f" its hosts for good while it runs: onezone activate {call.zone_id} --force"
        )
    with Draft(call) as draft:
        put_active(draft, copy, found.unasked)
    return found


def is_unasked(call: Call, host: str) -> bool:
    """Whether the host must be asked before the zone connects to it."""
    return attributes.read(call.reader, _unasked(host)) is not None


def ask_first(draft: Draft, host: str) -> None:
    """Have a host asked whether the original is connected to it, before the zone connects."""
    draft.put(attributes.ROWS, attributes.Attribute(_unasked(host), host))


def is_unasked_row(name: str) -> bool:
    return name.startswith(_unasked(""))


def note_answer(call: Call, host: str, signs: list[str]) -> None:
    """Record a host's late answer. If the original has that host, the copy is inactive again."""
    with Draft(call) as draft:
        if signs:
            _keep_inactive(draft, activation.read_copy(call.reader) or Copy(), signs)
        elif is_unasked(call, host):
            draft.delete(attributes.ROWS, _unasked(host))


def put_active(draft: Draft, copy: Copy, unasked: list[str]) -> None:
    """Make a copy active. The ``unasked`` hosts are asked before their first connection."""
    draft.delete(attributes.ROWS, standby.HANDOVER)
    draft.delete(attributes.ROWS, takeover.NAME)
    draft.put(attributes.ROWS, replace(copy, phase=Phase.ACTIVE, reason="").row())
    for host in original.hosts(draft.call):
        if host in unasked:
            ask_first(draft, host)
        elif is_unasked(draft.call, host):
            draft.delete(attributes.ROWS, _unasked(host))


def _keep_inactive(draft: Draft, copy: Copy, signs: list[str]) -> None:
    draft.delete(attributes.ROWS, takeover.NAME)
    draft.put(attributes.ROWS, replace(copy, phase=Phase.INACTIVE, reason=summary(signs)).row())


def summary(signs: list[str]) -> str:
    return signs[0] + (f" (and {len(signs) - 1} more)" if signs[1:] else "")


def _unasked(host: str) -> str:
    return f"COPY_UNASKED_{host}"
