"""Founds a federation, invites and expels zones, and leaves a federation.

These functions do not check the caller's rights.
"""

import hashlib
from collections.abc import Sequence

from msgspec.structs import replace

from oned.base.advice import RUN_FSCK, here
from oned.base.constants import CREDENTIAL_MIGRATIONS
from oned.config.kinds import HostPort
from oned.model import activation
from oned.model.calls.call import Call
from oned.model.calls.data_migrations import PROGRESS
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Code, action_error, transient
from oned.model.common import sealing
from oned.model.federation import log, membership
from oned.model.federation.log import Branch, Record, Replica
from oned.model.federation.membership import (
    INVITATIONS,
    MEMBERS,
    Credentials,
    Epoch,
    Invitation,
    Membership,
    MemberZone,
    Role,
)
from oned.model.pools import names, objects
from oned.model.tables import attributes
from oned.model.tables.entry import Statement
from oned.model.zones import Zone
from oned.resources.federation import departures, expulsions, settling
from oned.resources.federation.promotion import next_block, require_slave
from oned.resources.markets.federation import adopt_orders

TOKEN_SECONDS_MAX = 7 * 86400
INVITATIONS_MAX = 64
ADDRESSES_MAX = 16

SILENCE_SECONDS = 6.0
"""A slave is out of contact after this long without a pull. A healthy one pulls more often."""


def _begin(draft: Draft, credentials: Credentials, addresses: Sequence[str]) -> None:
    """Make this zone the master and only member of a new federation, and commit ``draft``."""
    call = draft.call
    require_ready(call)
    level = membership.supported(call.reader)
    own = MemberZone(call.zone_id, 0, credentials.certificate, joined_addresses(addresses), level)
    digits = hashed(f"federation {call.fresh}")  # The call may use its digits for a secret too.
    uuid = "-".join((digits[:8], digits[8:12], digits[12:16], digits[16:20], digits[20:32]))
    branch = Branch(digits[32:48])
    epoch = Epoch(
        federation=uuid,
        number=1,
        promotions=0,
        master=own,
        branch=branch.id,
        level=membership.FLOOR,
    )
    draft.put(MEMBERS, own)
    adopt_orders(draft)
    store(draft, Membership(zone_id=call.zone_id, epoch=epoch, credentials=credentials))
    draft.put(attributes.ROWS, Replica(branch).row())
    first = log.following(log.head(call.reader), Record(sequence=0, epoch=1, hash=""), branch.id)
    draft.commit(*log.append(call.reader, [first]))


def store(draft: Draft, new: Membership) -> None:
    """Put the zone's membership ``new`` into ``draft``, with a check value of the zone's key.

    The check value lets each server verify that it has the right ``one_key``, which encrypts the
    membership's private key. This also sets ``call.replicates``, so that the transaction adds no
    record to the federation's log.
    """
    draft.call.replicates = True
    draft.put(attributes.ROWS, new.row())
    draft.put(attributes.ROWS, sealing.key_mark(sealing.zones_key(draft.call)))


def require_ready(call: Call) -> None:
    """Raise ``Failure`` unless the zone is active, and no data migration is running.

    The conversion of credentials is no obstacle: it may be waiting for a master that is lost.
    """
    activation.require_active(call.reader)
    for unfinished in PROGRESS.find(call.reader):
        if not unfinished.name.startswith(CREDENTIAL_MIGRATIONS):
            raise transient(
                f"The data migration {unfinished.name} is running, try again", Code.ACTION
            )


def require_master(call: Call) -> Epoch:
    """Return the current epoch. Raise ``Failure`` unless this zone is the master."""
    if (epoch := call.membership.epoch) is None:
        raise action_error("This zone is in no federation")
    if call.membership.is_slave:
        raise action_error(f"Only the master, zone {epoch.master.zone_id}, can do this")
    return epoch


def joined_addresses(addresses: Sequence[str]) -> str:
    """Join a zone's ``host:port`` addresses with spaces. Raise ``Failure`` if they are invalid."""
    if not 0 < len(addresses) <= ADDRESSES_MAX:
        raise action_error(f"A zone has 1 to {ADDRESSES_MAX} addresses")
    for address in addresses:
        try:
            HostPort().parse(address)
        except ValueError as error:
            raise action_error(f"A zone's address must be {error}") from None
    return " ".join(addresses)


def hashed(secret: str) -> str:
    """Return the SHA-256 of ``secret`` in hexadecimal."""
    return hashlib.sha256(secret.encode(errors="replace")).hexdigest()


def invite(
    call: Call,
    name: str,
    secret: str,
    expires: int,
    *,
    first: tuple[Credentials, Sequence[str]] | None = None,
) -> None:
    """Store an invitation for one zone to join as ``name``, replacing any earlier one for it.

    Args:
        call: on the master.
        name: of the new zone. If a zone was registered with it, the new zone gets that ID.
        secret: of the token. Only its hash is stored.
        expires: seconds since the epoch.
        first: the credentials and addresses with which a standalone zone becomes the master.
    """
    if call.membership.epoch or first is None:
        require_master(call)
    if fault := names.check_name(name):
        raise action_error(fault, attribute="NAME", reason=fault.reason)
    oid = objects.named(call.reader, Zone.KIND, name)
    require_vacant(call, oid, name)
    if any(it.zone_id == oid for it in membership.members(call.reader)):
        call.warn(
            f"Zone {oid} is called {name}, and is in the federation, but not in contact. The zone"
            " that joins with this token takes its place."
        )
    draft = Draft(call)
    others = [it for it in INVITATIONS.find(call.reader) if it.name != name]
    if len(others) >= INVITATIONS_MAX:  # Until then, an expired token is refused as such.
        oldest = min(others, key=lambda each: each.expires)
        if oldest.expires > call.now:
            raise action_error(f"{INVITATIONS_MAX} tokens are unused. Wait until one expires")
        draft.delete(INVITATIONS, oldest.name)
    draft.put(INVITATIONS, Invitation(name, hashed(secret), expires))
    if first and not call.membership.epoch:
        _begin(draft, *first)
    else:
        draft.commit()


def is_in_contact(call: Call, zone_id: int | None) -> bool:
    """Return True if ``zone_id`` is this zone, or a slave that pulled within ``SILENCE_SECONDS``.

    The times are only in this leader's memory. Use the result only to guard against an
    administrator's mistakes.
    """
    slaves = (call.reader.observed.federation() or {}).get("slaves", ())
    seconds = next(
        (slave["contact_seconds_ago"] for slave in slaves if slave["zone_id"] == zone_id), None
    )
    return zone_id == call.zone_id or (seconds is not None and seconds < SILENCE_SECONDS)


def require_vacant(call: Call, zone_id: int | None, name: str) -> None:
    """Raise ``Failure`` if a joining zone may not take the place of the zone ``zone_id``.

    That is so if ``zone_id`` is this zone, or a slave that has contacted it recently. A silent
    slave may be replaced, because it may have missed the reply to its join. ``name`` is for the
    error text.
    """
    if is_in_contact(call, zone_id):
        raise action_error(
            f"Zone {zone_id} is called {name}, and is in the federation. Choose another name, or"
            " expel that zone first"
        )


def forget_members(draft: Draft) -> None:
    """Delete all member rows and invitations in ``draft``."""
    for member in MEMBERS.find(draft.call.reader):
        draft.delete(MEMBERS, member.zone_id)
    for invitation in INVITATIONS.find(draft.call.reader):
        draft.delete(INVITATIONS, invitation.name)


def leave(call: Call) -> None:
    """Make this zone standalone, with the same ID and its copy of the shared objects.

    This deletes the member rows, the invitations and any unfinished plan of a join. No other zone
    is contacted. The zone's state is recorded for a later join, and a slave moves its ID counters
    to a range that no other member uses.

    Raises:
        Failure: the zone is in no federation, is a master with slaves, or is still renumbering an
            account.
    """
    own = call.membership
    if own.role is Role.MASTER:
        others = [
            zone.zone_id for zone in membership.members(call.reader) if zone.zone_id != own.zone_id
        ]
        if others:
            raise action_error(
                f"The master cannot leave zones {', '.join(map(str, others))} behind. Promote one"
                " of them, or expel them"
            )
    else:
        require_slave(call)
    if log.replica(call.reader).is_partial:
        call.warn(f"The copy of the shared objects is incomplete. Run {RUN_FSCK.fit(here())}")
    call.replicates = True
    draft = Draft(call)
    member = MEMBERS.get(call.reader, own.zone_id)
    raised = list[Statement]()
    block = own.block
    if own.is_slave and member and member.certificate:
        # Accounts that it creates from now on can keep their IDs if it joins again.
        raised, block = next_block(call.reader, member.slot)
    alone = Membership(
        zone_id=own.zone_id,
        credentials=own.credentials,
        block=block,
        left=own.epoch if own.is_slave else None,
        expelled=own.expelled if own.is_slave else (),  # A master had to expel all others.
    )
    settling.replace_plan(draft, None)
    departures.store(draft)
    draft.put(attributes.ROWS, alone.row())
    draft.delete(attributes.ROWS, log.REPLICA)
    forget_members(draft)
    draft.commit(*raised)


def forget_master(call: Call) -> None:
    """Clear ``Membership.left``, so that the zone stops telling its former master that it left."""
    if call.membership.left:
        call.replicates = True
        with Draft(call) as draft:
            draft.put(attributes.ROWS, replace(call.membership, left=None).row())


def expel(call: Call, zone_id: int) -> None:
    """In the master: revoke a member's certificate. Its row in the zone pool stays.

    Raises:
        Failure: this zone is not the master, or ``zone_id`` is not another member.
    """
    require_master(call)
    if zone_id == call.zone_id:
        raise action_error("The master cannot expel itself")
    zone = next((it for it in membership.members(call.reader) if it.zone_id == zone_id), None)
    if zone is None:
        raise action_error(f"Zone {zone_id} is not in the federation")
    with Draft(call) as draft:
        expulsions.expel(draft, zone)


def note_addresses(call: Call, zone_id: int, addresses: Sequence[str]) -> None:
    """In the master: validate a member's addresses, and store them if they have changed.

    Nothing is stored while the master may not write shared rows.
    """
    require_master(call)
    member = MEMBERS.get(call.reader, zone_id)
    joined = joined_addresses(addresses)
    if (
        member
        and member.certificate
        and member.addresses != joined
        and call.membership.writes_shared
    ):
        with Draft(call) as draft:
            draft.put(MEMBERS, member._replace(addresses=joined))
