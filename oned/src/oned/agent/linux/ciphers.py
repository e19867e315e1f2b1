"""AES-256-GCM from OpenSSL's libcrypto, which swtpm and sshd need too.

Python's standard library has no cipher, and ``openssl enc`` has no authenticated one.
"""

from __future__ import annotations

import ctypes
import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from ctypes import byref, c_int, c_void_p, create_string_buffer
from functools import cache

from oned.agent.errors import Failed
from oned.agent.facets.ciphers import Ciphers
from oned.agent.protocol.firmware import NONCE_BYTES

_LIBRARIES = ("libcrypto.so.3", "libcrypto.so.4", "libcrypto.so.1.1")
_KEY_BYTES = 32
_TAG_BYTES = 16
# EVP_CTRL_AEAD_GET_TAG and EVP_CTRL_AEAD_SET_TAG
_GET_TAG = 0x10
_SET_TAG = 0x11


class _Ciphers:
    def encrypt(self, key: bytes, clear: bytes) -> bytes:
        """Return a random nonce, followed by the ciphertext and its tag."""
        nonce = os.urandom(NONCE_BYTES)
        output = create_string_buffer(len(clear))
        tag = create_string_buffer(_TAG_BYTES)
        with _context(key, nonce, encrypts=True) as call:
            call("EVP_CipherUpdate", output, byref(c_int()), clear, len(clear))
            call("EVP_CipherFinal_ex", output, byref(c_int()))  # GCM writes nothing here.
            call("EVP_CIPHER_CTX_ctrl", _GET_TAG, _TAG_BYTES, tag)
        return nonce + output.raw + tag.raw

    def decrypt(self, key: bytes, encrypted: bytes) -> bytes | None:
        """Reverse ``encrypt``. Return None if the key is wrong or the data is damaged."""
        if len(encrypted) < NONCE_BYTES + _TAG_BYTES:
            return None
        ciphertext = encrypted[NONCE_BYTES:-_TAG_BYTES]
        output = create_string_buffer(len(ciphertext))
        with _context(key, encrypted[:NONCE_BYTES], encrypts=False) as call:
            call("EVP_CipherUpdate", output, byref(c_int()), ciphertext, len(ciphertext))
            call("EVP_CIPHER_CTX_ctrl", _SET_TAG, _TAG_BYTES, encrypted[-_TAG_BYTES:])
            try:
                call("EVP_CipherFinal_ex", output, byref(c_int()))
            except Failed:
                return None
        return output.raw


def facet() -> Ciphers:
    """Return the implementation of this module's interface, for ``System.facet``."""
    return _Ciphers()


@cache
def _library() -> ctypes.CDLL:
    """Load libcrypto, or raise ``Failed``."""
    for name in _LIBRARIES:
        with suppress(OSError):
            library = ctypes.CDLL(name)
            library.EVP_CIPHER_CTX_new.restype = c_void_p
            library.EVP_aes_256_gcm.restype = c_void_p
            return library
    raise Failed("OpenSSL's libcrypto is not installed on the host")


@contextmanager
def _context(key: bytes, nonce: bytes, *, encrypts: bool) -> Iterator[Callable[..., None]]:
    """Initialize a cipher context, and yield a function that calls libcrypto with it."""
    if len(key) != _KEY_BYTES:
        raise Failed(f"A key must have {_KEY_BYTES} bytes")
    library = _library()
    context = c_void_p(library.EVP_CIPHER_CTX_new())

    def call(name: str, *arguments: object) -> None:
        """Call a function with the context as its first argument. Raise ``Failed`` on an error."""
        if not context.value or getattr(library, name)(context, *arguments) != 1:
            library.ERR_clear_error()  # Python's ssl module reads the same queue.
            raise Failed(f"OpenSSL's {name} has failed")

    try:
        cipher = c_void_p(library.EVP_aes_256_gcm())
        call("EVP_CipherInit_ex", cipher, None, key, nonce, int(encrypts))
        yield call
    finally:
        library.EVP_CIPHER_CTX_free(context)
