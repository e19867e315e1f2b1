"""Defines the invitation token, and the messages between a joining zone and the master.

The zone first sends an ``Inquiry``, which is a dry run, and gets an ``Overview`` or a ``Referral``.
It then sends its ``Application``, and gets an ``Admission``.
"""

import base64
from dataclasses import dataclass, field
from enum import Enum
from typing import Self

from msgspec import Struct

from oned.base.constants import FEDERATION_TOKEN_PREFIX
from oned.config.kinds import HostPorts
from oned.model.federation.log import Branch
from oned.model.federation.membership import MemberZone
from oned.model.federation.messages import Admission, Applicant

_SECRET_BYTES = 16
_FINGERPRINT_BYTES = 32
_END = b"\n"


@dataclass(frozen=True, slots=True)
class Token:
    """An invitation. ``str`` encodes it as one word.

    Attributes:
        secret: 32 hexadecimal digits. It is sent only to a port that has the fingerprint.
        fingerprint: SHA-256 of the master's certificate, in hexadecimal digits.
        addresses: ``host:port`` of the master's servers.
    """

    secret: str = field(repr=False)
    fingerprint: str
    addresses: tuple[str, ...]

    @classmethod
    def parse(cls, text: str) -> Self:
        """Decode a token from the text that ``str(token)`` returns.

        Raises:
            ValueError: the text is not a token, or is truncated.
        """
        prefix, _, word = text.strip().partition(FEDERATION_TOKEN_PREFIX)
        content = base64.b64decode(word + "=" * (-len(word) % 4), b"-_", validate=True)
        secret = content[:_SECRET_BYTES]
        rest = content[_SECRET_BYTES:]
        fingerprint = rest[:_FINGERPRINT_BYTES]
        rest = rest[_FINGERPRINT_BYTES:]
        addresses = HostPorts().parse(rest.decode())
        if prefix or not addresses or not rest.endswith(_END):
            raise ValueError("no token")
        return cls(secret.hex(), fingerprint.hex(), addresses)

    def __str__(self) -> str:
        """Encode the token, including its secret, as one word that ``parse`` accepts."""
        addresses = " ".join(self.addresses).encode() + _END
        content = bytes.fromhex(self.secret + self.fingerprint) + addresses
        return FEDERATION_TOKEN_PREFIX + base64.urlsafe_b64encode(content).decode().rstrip("=")


class Application(Struct, frozen=True):
    """A request to join.

    Attributes:
        password: the hash that the zone's administrator expects oneadmin to have in the master. The
            join replaces oneadmin, so a wrong one would lock them out.
    """

    applicant: Applicant
    password: str


class Accounts(Enum):
    """What a join does about the differences between the zone's shared objects and the master's."""

    UNDECIDED = ""
    KEEP = "keep"
    REPLACE = "replace"


class Inquiry(Struct, frozen=True, kw_only=True):
    """A request to validate an application and describe the master, without changing anything.

    Attributes:
        proof: a signature by the applicant's key. It authenticates a zone that has already used up
            its token.
    """

    application: Application
    proof: str
    wants_inventory: bool


class Entry(Struct, frozen=True, array_like=True):
    """What a join compares of a user or group.

    Attributes:
        mark: identifies the account from which it was adopted.
        origin: a hash of the random TOKEN_PASSWORD, which tells namesakes apart.
        password: a hash of the stored one.
        is_salted: the stored password has a salt, so equal passwords may look different.
        stamp: changes with the user's credentials, but not when a password gets its salt.
    """

    oid: int
    name: str
    mark: str
    origin: str = ""
    driver: str = ""
    password: str = ""
    is_enabled: bool = True
    groups: tuple[int, ...] = ()
    is_salted: bool = False
    stamp: str = ""


class Listing(Struct, frozen=True):
    """A zone's users or groups, except the built-in ones, and the last ID that it has assigned."""

    entries: tuple[Entry, ...]
    last_id: int


class Inventory(Struct, frozen=True, kw_only=True):
    """A zone's shared objects.

    Attributes:
        others: a hash of each ACL rule, VDC, marketplace and app, by its description.
    """

    groups: Listing
    users: Listing
    others: dict[str, str]


class Overview(Struct, frozen=True, kw_only=True, tag=True):
    """The master's answer to an inquiry.

    Attributes:
        is_kin: True if the two zones have a common history of shared objects, so that equal IDs may
            mean the same object. The field's name is part of the wire format.
        members: the member zones, the master first.
    """

    is_kin: bool
    branch: Branch | None
    members: tuple[MemberZone, ...]
    inventory: Inventory | None


class Referral(Struct, frozen=True, tag=True):
    """The answer of a zone that is no longer the master. It names the current master."""

    master: MemberZone


type Question = Inquiry | Application
type Answer = Overview | Referral | Admission
