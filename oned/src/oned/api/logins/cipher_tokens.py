"""The tokens with which OpenNebula's services act for a user: the driver ``server_cipher``."""

from __future__ import annotations

import base64
import hmac

from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.padding import PKCS7

_PADDING = PKCS7(algorithms.AES.block_size)


def open_cipher_token(stored: str, token: str, prefix: str) -> int | None:
    """Return a ``server_cipher`` token's expiry in seconds since the epoch; None if it is invalid.

    The AES key is the first 32 characters of the service's ``stored`` password, and the
    initialisation vector its first 16. The plaintext is ``prefix:<expiration>``.
    """
    try:
        decryptor, unpadder = _cipher(stored).decryptor(), _PADDING.unpadder()
        padded = decryptor.update(base64.b64decode(token)) + decryptor.finalize()
        text = (unpadder.update(padded) + unpadder.finalize()).decode()
    except ValueError:
        return None
    start, _, expiration = text.rpartition(":")
    if not hmac.compare_digest(start.encode(), prefix.encode()) or not expiration.isdecimal():
        return None
    return int(expiration)


def seal_cipher_token(stored: str, prefix: str, expires: int) -> str:
    """Create a token as a service does: see ``open_cipher_token``."""
    encryptor, padder = _cipher(stored).encryptor(), _PADDING.padder()
    padded = padder.update(f"{prefix}:{expires}".encode()) + padder.finalize()
    return base64.b64encode(encryptor.update(padded) + encryptor.finalize()).decode()


def _cipher(stored: str) -> Cipher[modes.CBC]:
    key = stored.encode()
    return Cipher(algorithms.AES(key[:32]), modes.CBC(key[:16]))
