"""The stored forms of a password of the ``core`` driver.

A *slow hash* is the salted Argon2id of a password's digest, so a digest can be converted without
the password. It is a PHC string, ``$argon2id$v=19$m=19456,t=2,p=1$salt$hash``, whose algorithm is
called ``argon2id-sha1`` if the digest was a SHA-1. No password matches any other stored text.

Only these parameters, OWASP's minimum, are recognised, so stored text cannot ask for more work.
Computing a slow hash blocks for up to 0.1 s: a handler must use ``Call.slow_hashes``.
"""

import base64
import hashlib
import hmac
import re
from dataclasses import dataclass, field

from cryptography.hazmat.primitives.kdf.argon2 import Argon2id

_MEMORY_KIB = 19 * 1024
_PASSES = 2
_PARAMETERS = f"v=19$m={_MEMORY_KIB},t={_PASSES},p=1"
_SALT_BYTES = 16
_SHA1_LENGTH = 40

_DIGEST = re.compile("[0-9a-f]{64}|[0-9a-f]{40}")
_SLOW_HASH = re.compile(
    rf"\$argon2id(?P<sha1>-sha1)?\${re.escape(_PARAMETERS)}"
    r"\$(?P<salt>[A-Za-z0-9+/]{22})\$[A-Za-z0-9+/]{43}"
)


@dataclass(frozen=True, slots=True)
class HashInput:
    """The digest and the salt from which a slow hash is computed."""

    digest: str = field(repr=False)
    salt: bytes

    @classmethod
    def seeded(cls, digest: str, seed: str) -> HashInput:
        """Return the input for a new hash, with a salt derived from the random text ``seed``."""
        return cls(digest, hashlib.sha256(f"salt {seed}".encode()).digest()[:_SALT_BYTES])

    @classmethod
    def salted_like(cls, digest: str, stored: str) -> HashInput:
        """Return the input that reproduces the slow hash ``stored`` if ``digest`` is right."""
        match = _SLOW_HASH.fullmatch(stored)
        assert match, "the stored password is no slow hash"
        return cls(digest, base64.b64decode(match["salt"] + "=="))

    def compute(self) -> str:
        """Return the slow hash. This blocks, but releases the GIL."""
        argon2 = Argon2id(
            salt=self.salt, length=32, iterations=_PASSES, lanes=1, memory_cost=_MEMORY_KIB
        )
        algorithm = "argon2id-sha1" if len(self.digest) == _SHA1_LENGTH else "argon2id"
        derived = argon2.derive(self.digest.encode())
        return f"${algorithm}${_PARAMETERS}${_base64(self.salt)}${_base64(derived)}"


def is_digest(stored: str) -> bool:
    """Return True if the text is a SHA-256 or SHA-1 in lower-case hex."""
    return _DIGEST.fullmatch(stored) is not None


def is_slow_hash(stored: str) -> bool:
    """Return True if the text is a well-formed slow hash with the supported parameters."""
    return _SLOW_HASH.fullmatch(stored) is not None


def digest_for(stored: str, password: str) -> str:
    """Return the password's SHA-1 if ``stored`` is based on a SHA-1, and otherwise its SHA-256."""
    match = _SLOW_HASH.fullmatch(stored)
    is_sha1 = match["sha1"] if match else len(stored) == _SHA1_LENGTH
    algorithm = hashlib.sha1 if is_sha1 else hashlib.sha256
    return algorithm(password.encode()).hexdigest()


def matches(stored: str, password: str) -> bool:
    """Return True if ``stored`` is the password's digest or slow hash. The latter blocks."""
    candidate = digest_for(stored, password)
    if is_slow_hash(stored):
        candidate = HashInput.salted_like(candidate, stored).compute()
    return hmac.compare_digest(candidate.encode(), stored.encode())


def _base64(data: bytes) -> str:
    """Encode bytes as PHC strings do: in base64 without padding."""
    return base64.b64encode(data).decode().rstrip("=")
