"""Attributes that are stored encrypted, in OpenNebula's format, so that its tools can read them.

A value is AES-256-CBC with PKCS#7 padding, in base64. The key is the first 32 characters of
``one_key``, the initialisation vector is zero: equal values look equal, and whoever can change the
database can exchange them. Clients send a value back as they were shown it, so any value that can
be decrypted counts as encrypted. In practice no clear text does so by chance.
"""

import base64
import binascii
import hmac
import re
from collections.abc import Callable, Iterable
from contextlib import suppress

from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.padding import PKCS7

from oned.base.errors import TemplateError
from oned.template import Template, Vector
from oned.template.attributes import Value, check_value

KEY_LENGTH = 32
_BLOCK = 16
_BASE64 = re.compile(r"[A-Za-z0-9+/]{22,}+={0,2}")


class AttributeCipher:
    """Encrypts and signs with one key. It also decrypts with the ``former`` ones."""

    def __init__(self, one_key: str | bytes, former: Iterable[bytes] = ()) -> None:
        """Encrypt and sign with ``one_key``, and also decrypt with the ``former`` keys.

        Raises:
            ValueError: ``one_key`` is too short.
        """
        key = (one_key.encode() if isinstance(one_key, str) else one_key)[:KEY_LENGTH]
        if len(key) < KEY_LENGTH:
            raise ValueError(f"a key has {KEY_LENGTH} characters at least")
        self.keys = tuple(dict.fromkeys((key, *former)))
        self._ciphers = [Cipher(algorithms.AES(it), modes.CBC(bytes(_BLOCK))) for it in self.keys]
        self._signing_key = hmac.digest(key, b"signatures", "sha256")

    def sign(self, text: str) -> str:
        """Return the hexadecimal HMAC-SHA256 of ``text``, under a key derived from the current
        key.
        """
        return hmac.digest(self._signing_key, text.encode(), "sha256").hex()

    def seal(self, text: str) -> str:
        """Encrypt ``text`` with the current key, unless it is empty or encrypted with that key.

        A text that a former key has encrypted is decrypted first.
        """
        if not (clear := self.open(text) or text):
            return text
        padder = PKCS7(8 * _BLOCK).padder()
        encryptor = self._ciphers[0].encryptor()
        padded = padder.update(clear.encode()) + padder.finalize()
        return base64.b64encode(encryptor.update(padded) + encryptor.finalize()).decode()

    def renewed_in(self, text: str) -> str:
        """Return ``text`` with the values under a former key re-encrypted with the current one.

        This includes values in a document that ``text`` holds in base64, such as a hook's argument.
        """
        return _BASE64.sub(self._renewed, text) if len(self.keys) > 1 else text

    def _renewed(self, match: re.Match[str]) -> str:
        """Return a matched base64 text without a value under a former key."""
        if self.open(match[0]):
            return self.seal(match[0])
        with suppress(ValueError):
            document = base64.b64decode(match[0], validate=True).decode()
            if (renewed := self.renewed_in(document)) != document:
                return base64.b64encode(renewed.encode()).decode()
        return match[0]

    def open(self, value: str) -> str | None:
        """Decrypt ``value``; None if none of the keys encrypted it."""
        try:
            sealed = base64.b64decode(value, validate=True)
        except ValueError, binascii.Error:
            return None
        if not sealed or len(sealed) % _BLOCK:
            return None
        for cipher in self._ciphers:
            decryptor = cipher.decryptor()
            unpadder = PKCS7(8 * _BLOCK).unpadder()
            padded = decryptor.update(sealed) + decryptor.finalize()
            with suppress(ValueError, TemplateError):
                text = (unpadder.update(padded) + unpadder.finalize()).decode()
                check_value(text)
                return text
        return None


def values(template: Template, paths: Iterable[str]) -> list[str]:
    """Return the values at ``paths`` (``NAME`` or ``VECTOR/ITEM``), without empty ones."""
    texts = []
    for path in paths:
        name, _, item = path.partition("/")
        for value in template.values(name):
            text = value.get(item, "") if isinstance(value, Vector) else "" if item else value
            texts += [text] if text else []
    return texts


def seal(template: Template, paths: Iterable[str], cipher: AttributeCipher) -> bool:
    """Encrypt the values at ``paths``. Return whether any was in clear text."""
    return _change(template, paths, cipher.seal)


def unseal(template: Template, paths: Iterable[str], cipher: AttributeCipher) -> bool:
    """Decrypt the values at ``paths``. Return whether any was encrypted."""
    return _change(template, paths, lambda text: cipher.open(text) or text)


def _change(template: Template, paths: Iterable[str], change: Callable[[str], str]) -> bool:
    """Apply ``change`` to the template's values at ``paths``, in place.

    Return True if any changed.
    """
    is_changed = False
    for path in paths:
        name, _, item = path.partition("/")
        old = template.values(name)
        new = [_changed(value, item, change) for value in old]
        if new != old:
            is_changed = True
            template.remove(name)
            for value in new:
                template.add(name, value)
    return is_changed


def _changed(value: Value, item: str, change: Callable[[str], str]) -> Value:
    """Return an attribute's ``value`` with the function ``change`` applied.

    If ``item`` is given, only that item of a vector is changed. If it is empty, only a plain text
    is changed. Any other value is returned as it is.
    """
    if isinstance(value, Vector):
        return Vector({**value, item: change(value[item])}) if item and item in value else value
    return value if item else change(value)
