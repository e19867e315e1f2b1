"""Encrypts (seals) and decrypts VM records, the copies of a VM's rows that hosts keep.

A sealed record is compressed JSON under AES-SIV, with a key derived from ``one_key``, the zone's
secret. AES-SIV needs no nonce, so sealing is deterministic. The header is authenticated too.
"""

import base64
import hmac
import zlib
from contextlib import suppress
from functools import lru_cache

import msgspec
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESSIV

from oned.agent.protocol.records import LENGTH_MAX, VERSION, Header, header_of
from oned.base.errors import OnedError
from oned.model.pools.encryption import AttributeCipher
from oned.resources.vms.records.model import VmRecord

_DECODER = msgspec.json.Decoder(VmRecord)


class Unreadable(OnedError):
    """A record cannot be opened. The message is a clause about the VM: "its record is …"."""


class TooLarge(OnedError):
    """A sealed record exceeds the size that a host can send back."""


def seal(cipher: AttributeCipher, record: VmRecord) -> str:
    """Return a record encrypted, as one line of ASCII.

    Raise ``TooLarge`` if hosts cannot return it.
    """
    header = Header(VERSION, record.subject, record.stamp)
    return encrypt(cipher, header, msgspec.json.encode(record))


def encrypt(cipher: AttributeCipher, header: Header, content: bytes) -> str:
    """Return any content in the sealed format of a record, or raise ``TooLarge``."""
    clear = header.render()
    encrypted = _aead(cipher.keys[0]).encrypt(zlib.compress(content, 1), [clear.encode()])
    sealed = clear + base64.b64encode(encrypted).decode()
    if len(sealed) > LENGTH_MAX:
        raise TooLarge(
            f"the record exceeds {LENGTH_MAX // 1024} KiB: shorten the templates of the VM and its"
            " images"
        )
    return sealed


def unseal(cipher: AttributeCipher | None, sealed: str, subject: str = "") -> VmRecord:
    """Verify and decrypt a record, with the zone's present key or a former one.

    ``subject``, if given, names the VM that the record must belong to, as ``vm-<ID>-<creation
    time>``.

    Raises:
        Unreadable: the record is damaged, too new or of another VM, or no key fits.
    """
    try:
        return _DECODER.decode(decrypt(cipher, sealed, subject))
    except msgspec.DecodeError:
        raise Unreadable("its record is damaged") from None


def decrypt(cipher: AttributeCipher | None, sealed: str, subject: str = "") -> bytes:
    """Return the content that ``encrypt`` has sealed. Arguments and errors are as in ``unseal``."""
    header = header_of(sealed)
    if header is None:
        raise Unreadable("its record is damaged")
    if header.version > VERSION:
        raise Unreadable("its record was written by a newer release")
    if subject not in ("", header.subject):
        raise Unreadable("its record is that of another VM")
    if cipher is None:
        raise Unreadable("its record needs the zone's one_key, which this server lacks")
    clear, colon, payload = sealed.rpartition(":")
    for key in cipher.keys:
        with suppress(InvalidTag, ValueError):
            encrypted = base64.b64decode(payload, validate=True)
            packed = _aead(key).decrypt(encrypted, [(clear + colon).encode()])
            return zlib.decompress(packed)
    raise Unreadable("its record is damaged, or was sealed with another one_key")


@lru_cache(maxsize=128)
def _aead(one_key: bytes) -> AESSIV:
    """Return the AES-SIV cipher for VM records, with a key derived from ``one_key``."""
    return AESSIV(hmac.digest(one_key, b"vm records", "sha512"))
