"""The join token that an administrator copies to a new machine: a secret and a CA fingerprint.

The machine checks the fingerprint first, and sends the secret only to a port with a certificate
from that CA.
"""

import base64
import binascii
import hashlib
import secrets
from dataclasses import dataclass, field
from typing import Self

from oned.base.errors import JoinError

SECRET_BYTES = 16
_FINGERPRINT_BYTES = 32


@dataclass(frozen=True, slots=True)
class Token:
    """A join token. ``str`` encodes it as one word.

    Attributes:
        secret: proves that an administrator invited this machine.
        authority: SHA-256 of the CA's certificate, in hexadecimal digits.
    """

    secret: bytes = field(repr=False)
    authority: str

    @classmethod
    def create(cls, authority: str) -> Self:
        """Return a token with a new random secret, for the CA whose fingerprint is
        ``authority``.
        """
        return cls(secrets.token_bytes(SECRET_BYTES), authority)

    @classmethod
    def parse(cls, text: str) -> Self:
        """Parse the result of ``str``.

        Raises:
            JoinError: the token is invalid. The message does not quote it.
        """
        try:
            content = base64.urlsafe_b64decode(text.strip().encode("ascii"))
        except UnicodeEncodeError, binascii.Error:
            content = b""
        if len(content) != SECRET_BYTES + _FINGERPRINT_BYTES:
            raise JoinError(
                "this is no token: copy the whole line that 'oned bootstrap', 'oned invite' or"
                " 'onezone server-add' printed"
            )
        return cls(content[:SECRET_BYTES], content[SECRET_BYTES:].hex())

    def __str__(self) -> str:
        return base64.urlsafe_b64encode(self.secret + bytes.fromhex(self.authority)).decode()

    @property
    def digest(self) -> str:
        """The hash of the secret, which the CA's server stores."""
        return digest(self.secret.hex())


def digest(secret: str) -> str:
    """Return the SHA-256 of a hex secret. With 128 random bits, it needs no slow hash."""
    return hashlib.sha256(secret.encode()).hexdigest()
