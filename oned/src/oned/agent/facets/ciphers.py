"""Authenticated encryption on a host, with AES-256-GCM."""

from __future__ import annotations

from typing import Protocol

from oned.agent.system import Facet


class Ciphers(Protocol):
    """Keys have 32 bytes. Both methods raise ``Failed`` if the host has no usable library."""

    def encrypt(self, key: bytes, clear: bytes) -> bytes:
        """Return a new nonce, followed by the ciphertext and its 16-byte tag."""

    def decrypt(self, key: bytes, encrypted: bytes) -> bytes | None:
        """Reverse ``encrypt``. Return None if the key is wrong or the data is damaged."""


CIPHERS = Facet[Ciphers]("ciphers")
