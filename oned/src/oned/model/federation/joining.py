"""The token that invites a zone, and the application that the zone sends with it."""

from __future__ import annotations

import base64
from dataclasses import dataclass, field
from typing import Self

from msgspec import Struct

from oned.config.kinds import HostPorts
from oned.constants import FEDERATION_TOKEN_PREFIX
from oned.model.federation.messages import Applicant

_SECRET_BYTES, _FINGERPRINT_BYTES = 16, 32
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
        """Parse the result of ``str``.

        Raises:
            ValueError: it is no token, or only a part of one.
        """
        prefix, _, word = text.strip().partition(FEDERATION_TOKEN_PREFIX)
        content = base64.b64decode(word + "=" * (-len(word) % 4), b"-_", validate=True)
        secret, rest = content[:_SECRET_BYTES], content[_SECRET_BYTES:]
        fingerprint, rest = rest[:_FINGERPRINT_BYTES], rest[_FINGERPRINT_BYTES:]
        addresses = HostPorts().parse(rest.decode())
        if prefix or not addresses or not rest.endswith(_END):
            raise ValueError("no token")
        return cls(secret.hex(), fingerprint.hex(), addresses)

    def __str__(self) -> str:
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
