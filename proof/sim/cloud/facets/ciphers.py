"""Encryption on a simulated host. Its nonces come from the run's seed."""

from dataclasses import dataclass

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from oned.agent.facets.ciphers import Ciphers
from oned.agent.protocol.firmware import NONCE_BYTES
from proof.sim.cloud.system import SimSystem


@dataclass(frozen=True)
class _Ciphers:
    system: SimSystem

    def encrypt(self, key: bytes, clear: bytes) -> bytes:
        nonce = self.system.host.chance.randbytes(NONCE_BYTES)
        return nonce + AESGCM(key).encrypt(nonce, clear, None)

    def decrypt(self, key: bytes, encrypted: bytes) -> bytes | None:
        try:
            return AESGCM(key).decrypt(encrypted[:NONCE_BYTES], encrypted[NONCE_BYTES:], None)
        except InvalidTag, ValueError:
            return None


def facet(system: SimSystem) -> Ciphers:
    return _Ciphers(system)
