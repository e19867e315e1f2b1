"""The tokens with which OpenNebula's services act for a user: the driver ``server_cipher``."""

import base64
import hmac

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.padding import PKCS7

from oned.base.clock_offsets import ClockOffsets

SET_BACK_LIFE_SECONDS = 4200
"""The longest life of a token that is dated by a clock that was set back: an hour, and a margin."""

_PADDING = PKCS7(algorithms.AES.block_size)
_NONCE_BYTES = 12


def open_cipher_token(stored: str, token: str, prefix: str) -> int | None:
    """Return a ``server_cipher`` token's expiry in seconds since the epoch; None if it is invalid.

    The AES key is the first 32 characters of the service's ``stored`` password. The plaintext is
    ``prefix:<expiration>``.
    """
    try:
        text = _decrypt(stored, base64.b64decode(token)).decode()
    except ValueError:
        return None
    start, _, expiration = text.rpartition(":")
    if not hmac.compare_digest(start.encode(), prefix.encode()) or not expiration.isdecimal():
        return None
    return int(expiration)


def seconds_left(expires: int, now: float, offsets: ClockOffsets) -> float:
    """Return the seconds until a token's ``expires`` time; zero or less if it has expired.

    Normally this is ``expires - now``, where ``now`` is the zone's time (``Sources.expiry_time``).

    If ``offsets`` shows that the system clocks have jumped away from the zone's time, the service
    may have dated its token by the jumped clock. Then whichever of the two times is nearer to
    ``expires`` is used. A clock that jumped backwards is used only if the result is at most
    ``SET_BACK_LIFE_SECONDS``.
    """
    by_zone = expires - now
    by_clocks = by_zone + offsets.expiry - offsets.shown
    if not (expires and offsets.since) or abs(by_zone) <= abs(by_clocks):
        return by_zone
    return by_clocks if offsets.shown > 0 or by_clocks <= SET_BACK_LIFE_SECONDS else by_zone


def seal_cipher_token(stored: str, prefix: str, expires: int) -> str:
    """Encrypt ``prefix:expires`` with a service's ``stored`` password into a base64 token.

    The token has the format of OpenNebula 7.4, and ``open_cipher_token`` opens it.
    """
    encryptor = _cipher(stored).encryptor()
    padder = _PADDING.padder()
    padded = padder.update(f"{prefix}:{expires}".encode()) + padder.finalize()
    return base64.b64encode(encryptor.update(padded) + encryptor.finalize()).decode()


def _decrypt(stored: str, sealed: bytes) -> bytes:
    """Return a token's plaintext, or raise ``ValueError``.

    OpenNebula's services use AES-CBC up to 7.4. Later ones use AES-GCM, and put the nonce first.
    Only GCM's tag tells the two formats apart.
    """
    nonce, rest = sealed[:_NONCE_BYTES], sealed[_NONCE_BYTES:]
    try:
        return AESGCM(stored.encode()[:32]).decrypt(nonce, rest, None)
    except InvalidTag:
        decryptor, unpadder = _cipher(stored).decryptor(), _PADDING.unpadder()
        padded = decryptor.update(sealed) + decryptor.finalize()
        return unpadder.update(padded) + unpadder.finalize()


def _cipher(stored: str) -> Cipher[modes.CBC]:
    """Return the AES-CBC cipher whose key and IV come from a service's stored password."""
    key = stored.encode()
    return Cipher(algorithms.AES(key[:32]), modes.CBC(key[:16]))
