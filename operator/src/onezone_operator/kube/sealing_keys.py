"""Creates the keys of sealed backups, and encrypts deposits, in the formats of ``oned``.

No error quotes a key. pyrage is imported on first use, to save the memory where nothing is sealed.
"""

import base64
import json
import re
from collections.abc import Mapping
from typing import Any

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF
lazy import pyrage

from onezone_operator.decoding import decode
from onezone_operator.errors import Invalid

_SIGNING_PREFIX = "ONEZONE-SIGNING-KEY-"
_SIGNING_INFO = b"onezone signing key 1"
_SEALING_LINES = re.compile(rf"(age1[0-9a-z]{{58}})\n{_SIGNING_PREFIX}[0-9A-Fa-f]{{64}}")


def create_recovery_key() -> str:
    """Generate a recovery key, and return it as the text of a file in age-keygen's format."""
    identity = pyrage.x25519.Identity.generate()
    return (
        "# OneZone recovery key. With a sealed backup, it gives the whole zone.\n"
        f"# public key: {identity.to_public()}\n{identity}\n"
    )


def derive_sealing_key(recovery_key: str) -> str:
    """Return the sealing key for the first age identity in the text ``recovery_key``.

    Raises ``Invalid`` if the text is not a recovery key file.
    """
    first = read_identities(recovery_key)[0]
    seed = derive_signer(first).private_bytes_raw()
    return f"{first.to_public()}\n{_SIGNING_PREFIX}{seed.hex()}\n"


def read_identities(recovery_key: str) -> list[Any]:
    """Return the age identities in a recovery key's text, or raise ``Invalid``."""
    lines = _lines(recovery_key) or [""]
    try:
        return [pyrage.x25519.Identity.from_str(line.upper()) for line in lines]
    except pyrage.IdentityError, ValueError:
        raise Invalid("it is no recovery key, which has only lines AGE-SECRET-KEY-1…") from None


def derive_signer(identity: Any) -> Ed25519PrivateKey:
    """Return the key that signs the backups which are sealed for an age identity."""
    seed = HKDF(SHA256(), 32, None, _SIGNING_INFO).derive(str(identity).upper().encode())
    return Ed25519PrivateKey.from_private_bytes(seed)


def build_deposit(files: Mapping[str, bytes], sealing_key: bytes) -> bytes:
    """Return ``files`` (content by name), encrypted so that only the recovery key decrypts them.

    Servers add the result to their backups, but cannot read it. Raises ``Invalid`` if
    ``sealing_key`` is malformed.
    """
    match = _SEALING_LINES.fullmatch("\n".join(_lines(decode(sealing_key, "replace"))))
    try:
        recipient = pyrage.x25519.Recipient.from_str(match[1] if match else "")
    except pyrage.RecipientError:
        raise Invalid(
            "the Secret of spec.sealing holds no sealing key: run 'kubectl onezone seal'"
        ) from None
    content = {name: {"content": base64.b64encode(data).decode()} for name, data in files.items()}
    return bytes(pyrage.encrypt(json.dumps(content).encode(), [recipient]))


def _lines(text: str) -> list[str]:
    """Return the stripped lines of a key file, without empty lines and comments."""
    return [line for line in map(str.strip, text.splitlines()) if line and not line.startswith("#")]
