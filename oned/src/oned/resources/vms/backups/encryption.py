"""Derives the keys for the secrets in a VM's backups, and encrypts its console's password.

All keys come from ``one_key``, the zone's secret, so nothing more has to be kept. Each VM has its
own, so a host that backs up one VM cannot read the TPM of another.
"""

import hmac
import re
from base64 import b64decode, urlsafe_b64decode, urlsafe_b64encode
from contextlib import suppress

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM, AESSIV

from oned.agent.protocol import Work
from oned.agent.protocol.firmware import NONCE_BYTES
from oned.model.accounts import stored_secrets
from oned.model.calls.call import Call
from oned.model.common import sealing
from oned.resources.vms.model import Vm

_PASSWORDS_MAX = 256
"""The most copies of a password that are decrypted in one VM. Each may need a try of every key."""
_PREFIX = "oned-backup:"
_ENCRYPTED = re.compile(rf"{_PREFIX}([A-Za-z0-9_-]*+)\.")


def with_tpm_keys(call: Call, work: Work) -> Work:
    """Return a copy of an order's work with its ``tpm_keys``. It must never be stored."""
    one_keys = _one_keys(call, encrypts=work["action"] == "capture")
    return {**work, "tpm_keys": [_tpm_key(key, work["tpm_of"]).hex() for key in one_keys]}


def can_decrypt_tpm(call: Call, vm_id: int, text: str) -> bool:
    """Return True if ``text``, the TPM's state in a backup of a VM, is intact and a key fits."""
    for one_key in _one_keys(call, encrypts=False):
        with suppress(InvalidTag, ValueError):
            encrypted = b64decode(text, validate=True)
            cipher = AESGCM(_tpm_key(one_key, vm_id))
            cipher.decrypt(encrypted[:NONCE_BYTES], encrypted[NONCE_BYTES:], None)
            return True
    return False


def description(call: Call, vm: Vm) -> str:
    """Return the VM's XML for a backup, with its console's password encrypted.

    Without the zone's key, the password is dropped.
    """

    def encrypt(password: str) -> str:
        encrypted = b""
        for one_key in _one_keys(call, encrypts=True):
            encrypted = _console_cipher(one_key, vm.oid).encrypt(password.encode(), None)
        return f"{_PREFIX}{urlsafe_b64encode(encrypted).decode().rstrip('=')}."

    (body,) = stored_secrets.hidden(Vm.KIND.table, ("body",), (vm.body(),), encrypt)
    return str(body)


def decrypt_description(call: Call, vm_id: int, text: str, substitute: str) -> str:
    """Return ``text``, a VM's XML from a backup, with its console's password decrypted.

    A password that no key decrypts becomes ``substitute``, and the caller gets a warning.
    """
    ciphers = [_console_cipher(one_key, vm_id) for one_key in _one_keys(call, encrypts=False)]

    def decrypt(match: re.Match[str]) -> str:
        for cipher in ciphers:
            with suppress(InvalidTag, ValueError):
                return cipher.decrypt(urlsafe_b64decode(f"{match[1]}=="), None).decode()
        call.warn("The console's password cannot be decrypted, and is replaced by a random one.")
        return substitute

    return _ENCRYPTED.sub(decrypt, text, _PASSWORDS_MAX)


def _one_keys(call: Call, *, encrypts: bool) -> tuple[bytes, ...]:
    """Return the zone's key to encrypt with, or all keys to try for decryption; () if none.

    The latter include this server's own, since a backup may be newer than a restored database.
    """
    cipher = sealing.find_key(call)
    if encrypts:
        return cipher.keys[:1] if cipher else ()
    cipher = cipher or call.reader.cipher
    return cipher.keys if cipher else ()


def _tpm_key(one_key: bytes, vm_id: int) -> bytes:
    return hmac.digest(one_key, f"tpm of vm {vm_id}".encode(), "sha256")


def _console_cipher(one_key: bytes, vm_id: int) -> AESSIV:
    return AESSIV(hmac.digest(one_key, f"console of vm {vm_id}".encode(), "sha512"))
