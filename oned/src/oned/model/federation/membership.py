"""Defines and reads a zone's ID and role in a federation, the members, and the invitations.

Zones identify each other by their certificates. A succession replaces a zone's certificate, and an
*expulsion* revokes it.
"""

import hashlib
from collections.abc import Iterable
from enum import StrEnum
from functools import lru_cache
from typing import NamedTuple

import msgspec
from msgspec import Struct

from oned.model.federation.successions import Successions, lineage
from oned.model.tables import attributes, levels
from oned.model.tables.entry import Reader
from oned.model.tables.levels import Level
from oned.model.tables.table import Table
from oned.model.zones import LOCAL_ZONE

NAME = "ONED_FEDERATION"
"""The row of ``system_attributes``. A zone that was never in a federation has none."""

FIRST_LEVEL = 1
"""The federation level of an epoch or a message that names none."""

FLOOR = 3
"""The lowest federation level at which zones work together. No feature asks for one up to it.

A master raises a lower stored level to it at once. Zones that do not support it then refuse the
epoch, and keep their copy until they are upgraded.
"""

SAFE_DEFAULTS = 4
"""A zone that supports it seals its backups, so that others may protect their credentials."""

ZONE_LEVELS: dict[int, Level] = {SAFE_DEFAULTS: Level.SAFE_DEFAULTS}
"""For each federation level above the floor, the zone level at which a zone supports it."""

FEDERATION_LEVEL = max(ZONE_LEVELS, default=FLOOR)
"""The newest version of the shared rows and the messages that this release knows."""


EXPELLED_MAX = 1024
"""The most expelled certificates that a zone stores."""

ZONES_MAX = 16

REPLACED = (
    "this zone was replaced: a promoted standby or a later copy of it has a newer federation key."
    " Shut it down. If that copy is gone, join again with a new token"
)


class Role(StrEnum):
    STANDALONE = "standalone"
    MASTER = "master"
    SLAVE = "slave"


class MemberZone(NamedTuple):
    """A zone of the federation. The row of a zone that has left has no certificate.

    Attributes:
        slot: below ``ZONES_MAX``. It selects the IDs that the zone uses after a forced promotion.
        certificate: in PEM.
        addresses: ``host:port`` of its servers, separated by blanks.
        level: the newest federation level that all its servers know.
    """

    zone_id: int
    slot: int
    certificate: str
    addresses: str
    level: int = FEDERATION_LEVEL


MEMBERS = Table("federation_members", MemberZone, shared=True)


class Invitation(NamedTuple):
    """An unused token, which only the master that made it knows."""

    name: str
    secret_hash: str
    expires: int


INVITATIONS = Table("federation_invitations", Invitation, shared=False)


class Epoch(Struct, frozen=True, kw_only=True):
    """The time in which one zone is the master. Of two epochs, the higher ``rank`` wins.

    Attributes:
        federation: its UUID.
        number: grows with each promotion, and with each restore or new key of the master.
        promotions: counts only promotions, so that a restored master does not depose a newer one.
        branch: the ID of the master's ``Branch``.
        block: the block of IDs at which that branch began.
        handed_over_at: the hash of the former master's last record; empty unless it handed over.
        level: the federation's level.
    """

    federation: str
    number: int
    promotions: int
    master: MemberZone
    branch: str
    block: int = 0
    handed_over_at: str = ""
    level: int = FIRST_LEVEL

    @property
    def rank(self) -> tuple[int, int, int]:
        """A sort key that decides between competing epochs: zones follow the highest.

        It compares the number of promotions, then the epoch's number, then the master's zone ID.
        """
        return self.promotions, self.number, self.master.zone_id


class Credentials(Struct, frozen=True):
    """The zone's certificate in PEM, and its key, encrypted with the zone's ``one_key``."""

    certificate: str
    sealed_key: str


class Recovery(Struct, frozen=True, kw_only=True):
    """The state of a restored master, which may lack shared rows that its slaves have.

    It writes no shared rows until it has compared them with the slaves'.

    Attributes:
        is_held: wait for an administrator, whatever the comparison shows.
        approved: the hash (``Findings.mark``) of the differences that an administrator has
            accepted.
        without: the IDs of the zones that it need not wait for.
    """

    is_held: bool = False
    approved: str = ""
    without: tuple[int, ...] = ()


class Membership(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """This zone's identity in a federation. Every decision reads it, so it changes rarely.

    Attributes:
        epoch: the newest that it knows; None if it stands alone.
        block: the last block of IDs that it began.
        promote_until: a slave asks for the master's role until this time.
        promotion_error: why its last such request failed.
        left: the epoch in which it left, until it has told the master or given up.
        expelled: the ``digest`` of each certificate that any zone is known to have expelled.
        recovery: set only in a master.
        successions: the replacements of keys that it knows, its own included.
    """

    zone_id: int = LOCAL_ZONE
    epoch: Epoch | None = None
    credentials: Credentials | None = None
    block: int = 0
    promote_until: int = 0
    promotion_error: str = ""
    left: Epoch | None = None
    expelled: tuple[str, ...] = ()
    recovery: Recovery | None = None
    successions: Successions = ()

    @property
    def role(self) -> Role:
        if self.epoch is None:
            return Role.STANDALONE
        return Role.MASTER if self.epoch.master.zone_id == self.zone_id else Role.SLAVE

    @property
    def is_slave(self) -> bool:
        return self.epoch is not None and self.epoch.master.zone_id != self.zone_id

    @property
    def writes_shared(self) -> bool:
        """Whether this zone may change shared rows by itself."""
        return not self.is_slave and self.recovery is None and not self.is_replaced

    @property
    def is_replaced(self) -> bool:
        """Whether another copy of this zone, such as a promoted standby, has replaced its key."""
        own = self.credentials
        return own is not None and any(it.former == own.certificate for it in self.successions)

    def lineage(self, certificate: str) -> list[str]:
        """Return all known certificates of the zone that has or had ``certificate``, oldest
        first.
        """
        return lineage(self.successions, certificate)

    def followed(self, zone: MemberZone) -> MemberZone:
        """Return a copy of ``zone`` with its newest known certificate."""
        return zone._replace(certificate=self.lineage(zone.certificate)[-1])

    def trusts(self, zone: MemberZone) -> bool:
        """Return True if a zone has a certificate, and none of its certificates was expelled."""
        digests = map(digest, self.lineage(zone.certificate))
        return bool(zone.certificate) and not any(it in self.expelled for it in digests)

    def row(self) -> attributes.Attribute:
        """Encode this membership as its row of ``system_attributes``."""
        return attributes.Attribute(NAME, msgspec.json.encode(self).decode())


ALONE = Membership()


def digest(certificate: str) -> str:
    """Return the short hash by which ``Membership.expelled`` identifies a certificate."""
    return hashlib.sha256(certificate.encode()).hexdigest()[:32]


def read(reader: Reader) -> Membership:
    """Read this zone's membership. Return ``ALONE`` if none is stored."""
    body = attributes.read(reader, NAME)
    return ALONE if body is None else _parse(body)


@lru_cache(maxsize=8)
def _parse(body: str) -> Membership:
    """Decode a membership from JSON."""
    return msgspec.json.decode(body, type=Membership)


def zone_id(reader: Reader) -> int:
    """Return the ID of the zone whose database ``reader`` reads."""
    return read(reader).zone_id


def members(reader: Reader) -> list[MemberZone]:
    """Return the trusted member zones, including this one, each with its newest certificate.

    The list is empty for a standalone zone.
    """
    own = read(reader)
    if (epoch := own.epoch) is None:
        return []
    known = {zone.zone_id: own.followed(zone) for zone in MEMBERS.find(reader) if own.trusts(zone)}
    stored = known.get(epoch.master.zone_id)
    master = own.followed(epoch.master)
    if own.trusts(master) and not (stored and stored.certificate == master.certificate):
        known[master.zone_id] = master  # The master's row has not been copied yet.
    return list(known.values())


class Later(NamedTuple):
    """The membership and member rows in a copy of the zone that is newer than the restored one."""

    own: Membership
    rows: list[MemberZone]

    @classmethod
    def read(cls, reader: Reader) -> Later | None:
        """Read the membership and member rows. Return None if the zone is in no federation."""
        own = read(reader)
        return cls(own, MEMBERS.find(reader)) if own.epoch else None


def supported(reader: Reader) -> int:
    """Return the newest federation level that all servers of this zone support."""
    reached = (level for level, needed in ZONE_LEVELS.items() if needed <= levels.of(reader))
    return max(reached, default=FLOOR)


def describe_below(zones: Iterable[MemberZone], level: int) -> str:
    """Name the ``zones`` that lack a federation level, as in "zone 0, zone 100"; "" if none do."""
    return ", ".join(f"zone {zone.zone_id}" for zone in zones if zone.level < level)


def describe_too_old(zones: Iterable[MemberZone]) -> str:
    """Say which of the ``zones`` do not support the floor, and what to do; "" if all do."""
    below = describe_below(zones, FLOOR)
    return below and f"federation level {FLOOR} is not supported by {below}: upgrade there first"
