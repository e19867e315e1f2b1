"""Lets a promoted standby zone take the place of its primary in a federation.

A standby has its own values for two things that the federation shares: the password of the user
oneadmin, and the zone's ENDPOINT. The primary's values are saved in the standby's ``position``. A
promotion writes them back, so that the shared rows match the federation's log. The standby's
ENDPOINT is then *announced* as an ordinary shared write, which waits until one is possible.
"""

from collections.abc import Iterator

from oned.model import standby
from oned.model.access.callers import ONEADMIN
from oned.model.accounts import passwords
from oned.model.accounts.users import User
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.federation import membership
from oned.model.standby import Standby
from oned.model.tables import attributes
from oned.model.tables.entry import Reader, Statement
from oned.model.zones import Zone


def take_place(draft: Draft, position: Standby) -> list[Statement]:
    """Return the statements that write back the user oneadmin and the ENDPOINT from ``position``.

    They must come last in the promotion's Raft entry. If the standby's own ENDPOINT differs, it is
    saved in ``draft``, to be announced later. A zone outside a federation gets no statements.
    """
    call = draft.call
    statements = []
    if call.membership.epoch is None:
        draft.delete(attributes.ROWS, standby.ENDPOINT)
        return []
    call.replicates = True
    zone = call.load(Zone, call.zone_id)
    if (own := zone.template.get("ENDPOINT")) != position.endpoint:
        draft.put(attributes.ROWS, attributes.Attribute(standby.ENDPOINT, own))
    else:
        draft.delete(attributes.ROWS, standby.ENDPOINT)
    if position.endpoint is not None:
        zone.template.set("ENDPOINT", position.endpoint)
        statements.append(zone.update())
    if position.admin is not None:
        statements.append(User.parse(position.admin).update())
    return statements


def notes(call: Call, position: Standby, *, is_planned: bool) -> Iterator[str]:
    """Yield sentences that tell the administrator what a promotion does in the federation, if
    any.
    """
    if (epoch := call.membership.epoch) is None:
        return
    place = f"A promotion makes this zone the federation's {call.membership.role} {call.zone_id}"
    if is_planned:
        yield f"{place}, which continues where the primary stopped"
    elif call.membership.is_slave:
        yield f"{place}, which copies the shared objects from zone {epoch.master.zone_id} again"
    else:
        yield (
            f"{place}, which first takes newer shared objects from its slaves. Shared writes fail"
            " until then: see 'onezone federation status'"
        )
    endpoint = call.view(Zone, call.zone_id).template.get("ENDPOINT")
    if endpoint != position.endpoint:
        yield f"The zone's ENDPOINT becomes {endpoint} in all zones, once shared writes work"
    yield from filter(None, [password_warning(call.reader, position)])


def password_warning(reader: Reader, position: Standby) -> str:
    """Return a warning if a promotion may change oneadmin's password, and otherwise "".

    That would invalidate the standby's one_auth.
    """
    own = User.load(reader, ONEADMIN)
    if own is None or membership.read(reader).epoch is None:
        return ""
    if position.admin is None:
        return (
            "The standby has yet to read the federation's password of oneadmin. If it is promoted"
            " now, all zones may end up with either that password or the standby's"
        )
    shared = User.parse(position.admin)
    if (own.driver, own.password) == (shared.driver, shared.password):
        return ""
    differs = "may not be" if passwords.is_slow_hash(own.password) else "is not"
    return (
        f"From the promotion on, oneadmin has the federation's password, which {differs} the"
        " standby's. Then put it into this zone's one_auth, or into the operator's Secret"
    )


def unannounced(call: Call) -> str | None:
    """Return the zone's new ENDPOINT if the federation has yet to get it, and otherwise None."""
    return attributes.read(call.reader, standby.ENDPOINT)


def note_announced(call: Call) -> None:
    """Delete the saved ENDPOINT, now that the federation has it."""
    with Draft(call) as draft:
        draft.delete(attributes.ROWS, standby.ENDPOINT)
