"""The API methods of federation, which only the group oneadmin may call."""

from collections.abc import Callable
from typing import Any

from oned.base.advice import Advice, here
from oned.model import activation, standby
from oned.model.calls.call import Call
from oned.model.calls.failures import action_error, unauthorized
from oned.model.calls.registry import (
    WHOLE_REQUEST,
    Parameter,
    Registry,
    Type,
    Where,
    boolean,
    integer,
    string,
)
from oned.model.federation.joining import Accounts, Token
from oned.model.federation.membership import Role
from oned.model.pools import xml
from oned.model.zones import Zone
from oned.resources.federation import (
    admission,
    keys,
    overview,
    promotion,
    recovery,
    roles,
    settings,
    status,
)

# The operator writes settings that fit every role, so a pod never needs this.
_EDIT_FIRST = Advice(
    "Edit oned.conf on all servers, and restart them first.",
    local="Edit oned.conf on all servers, and first restart them with"
    " 'oned zone down --dir {directory} && oned zone up --dir {directory}'.",
)

TOKEN_SECONDS_MAX = roles.TOKEN_SECONDS_MAX

_RIGHTS = ("group oneadmin",)
_JOINING = (
    string("token", secret=True, most=WHOLE_REQUEST),
    string("password", secret=True),
    *(
        Parameter(name, Type.BOOLEAN, default=False)
        for name in ("keep_accounts", "replace_accounts", "new_id")
    ),
)


def register(registry: Registry) -> None:
    for name, handler, parameters, summary in (
        (
            *("invite", _invite, (string("name"), integer("seconds"))),
            "Make a token with which a zone joins; this zone becomes the master",
        ),
        (
            *("join", _join, _JOINING),
            "Make this zone a slave, given oneadmin's password in the master; answers its ID",
        ),
        ("leave", _leave, (), "Make this zone stand alone"),
        ("expel", _expel, (integer("zone_id"),), "In the master: remove a zone"),
        ("promote", _promote, (boolean("force"),), "Ask for the master's role, or take it"),
        ("dismiss", status.dismiss_lost_writes, (), "Forget the reported lost changes"),
        (
            *("resume", recovery.resume, (boolean("roll_back"), string("mark"))),
            "Let a restored master go on, given the MARK of its differences",
        ),
    ):
        registry.write(
            f"one.federation.{name}",
            _for_admins(handler),
            *parameters,
            when_disabled=True,
            rights=_RIGHTS,
            summary=f"{summary} (not in OpenNebula)",
        )
    for name, read, summary in (
        ("status", _status, "The zone's role, and the lag of each zone"),
        ("report", _report, "Changes that a forced promotion lost, and objects without owner"),
        ("differences", recovery.report, "How a restored master differs from its slaves"),
    ):
        registry.read(
            f"one.federation.{name}",
            _for_admins(read),
            where=Where.LEADER,
            rights=_RIGHTS,
            summary=f"{summary}, as XML (not in OpenNebula)",
        )
    registry.write(
        "one.federation.replacekey",
        _for_admins(keys.replace_on_request),
        when_disabled=True,
        rights=_RIGHTS,
        summary="Replace the key with which this zone identifies itself (not in OpenNebula)",
    )


def _for_admins(handler: Callable[..., Any]) -> Callable[..., Any]:
    """Wrap a handler so that it refuses callers outside the group oneadmin."""

    def checked(call: Call, *arguments: object) -> Any:
        """Run the handler if the caller is an administrator. Otherwise raise ``Failure``."""
        if not call.caller.is_admin:
            raise unauthorized(call.caller.uid, f"Only the {_RIGHTS[0]} may manage the federation")
        return handler(call, *arguments)

    return checked


def _invite(call: Call, name: str, seconds: int) -> str:
    """Store an invitation for the zone ``name``, and return its token, valid for ``seconds``.

    A standalone zone becomes a master.
    """
    if not 0 < seconds <= TOKEN_SECONDS_MAX:
        raise action_error(f"A token is valid for 1 to {TOKEN_SECONDS_MAX} seconds")
    keys.require_unreplaced(call)
    return str(admission.invite(call, name, seconds))


def _join(call: Call, text: str, password: str, *choices: bool) -> int:
    """Validate a request to join, and set ``call.effect`` so that the server carries it out.

    ``text`` is the token, and ``password`` is oneadmin's in the master. ``choices`` are
    keep_accounts, replace_accounts and new_id. Returns the zone's present ID.
    """
    keep, replace, new_id = choices
    if keep and replace:
        raise action_error("A join can keep this zone's accounts or replace them, not both")
    accounts = Accounts.KEEP if keep else Accounts.REPLACE if replace else Accounts.UNDECIDED
    try:
        token = Token.parse(text)
    except ValueError:
        raise action_error(
            "This is no token: copy the whole line that 'onezone federation invite' printed"
        ) from None
    call.effect = admission.apply(call, token, password, accounts, new_id=new_id)
    return call.zone_id


def _leave(call: Call) -> int:
    """Make this zone standalone, and return its ID. Refuse if oned.conf contradicts that role."""
    roles.leave(call)
    _check_settings(call, Role.STANDALONE)
    return call.zone_id


def _expel(call: Call, zone_id: int) -> int:
    """In the master: remove a zone from the federation, and return that zone's ID."""
    roles.expel(call, zone_id)
    return zone_id


def _promote(call: Call, force: bool) -> int:
    """Request the master's role for this zone, or take it with ``force``. Return the zone's ID.

    Nothing changes if the zone is the master already. Raises ``Failure`` if the zone cannot be
    promoted, or another copy of it has replaced its key.
    """
    keys.require_unreplaced(call)
    if call.membership.role is not Role.MASTER:  # The call may be a repetition.
        promotion.promote(call, force=force)
        _check_settings(call, Role.MASTER)
    return call.zone_id


def _check_settings(call: Call, role: Role) -> None:
    """Raise ``Failure`` if the FEDERATION settings in oned.conf contradict the new ``role``.

    With such a contradiction, this server would refuse to start again.
    """
    if problem := settings.contradiction(call.config, call.zone_id, role):
        raise action_error(f"{_EDIT_FIRST.fit(here())} {problem}")


def _status(call: Call) -> str:
    """Return the zone's role and replication state, and each member's lag, as XML."""
    own = status.read(call.reader, call.now)
    live = call.reader.observed.federation() or {}
    fields = {
        "role": own.role,
        "zone_id": own.zone_id,
        "master_id": own.master_id,
        "epoch": own.epoch,
        "index": own.sequence,
        "copying": int(own.is_copying),
        "promoting": int(own.is_promoting),
        "promotion_error": own.promotion_error,
        "level": own.level,
        "recovering": int(own.is_recovering),
        "waiting": xml.printable(live.get("waiting") or ""),
        "out": int(bool(live.get("is_out"))),
        "refused_by": ", ".join(map(str, live.get("refused_by", ()))),
        "inactive": _why_inactive(call),
        "lost_writes": own.lost_writes,
        "denials": own.denials,
        "error": xml.printable(live.get("error") or ""),
        "replaced": int(call.membership.is_replaced),
        "unaware_of_key": ", ".join(map(str, live.get("unaware_of_key", ()))),
    }
    addresses = {member.zone_id: member.addresses for member in own.members}
    zones = []
    for zone_lag in overview.zones(live) if live else ():
        zone = call.peek(Zone, zone_lag.id)
        known = {name: value for name, value in zone_lag._asdict().items() if value is not None}
        named = {"name": zone.name if zone else "", "addresses": addresses.get(zone_lag.id, "")}
        zones.append(xml.record("ZONE", known | named))
    return xml.record("FEDERATION", fields, "".join(zones))


def _why_inactive(call: Call) -> str:
    """Return the reason why this zone is not active, or "" if it is."""
    if standby.read(call.reader):
        return "it is a standby"
    if standby.has_handed_over(call.reader):
        return "it has handed over to a standby"
    is_active = activation.phase(call.reader) is activation.Phase.ACTIVE
    return "" if is_active else f"it is not active: see 'onezone show {call.zone_id}'"


def _report(call: Call) -> str:
    """Return as XML the lost writes, and the objects whose owner or group is gone.

    A lost write is a change that this zone had and its new master lacks, as after a forced
    promotion.
    """
    lost = (xml.record("LOST_WRITE", write._asdict()) for write in status.lost_writes(call.reader))
    orphans = (xml.record("ORPHAN", orphan._asdict()) for orphan in status.orphans(call.reader))
    return f"<REPORT>{''.join(lost)}{''.join(orphans)}</REPORT>"
