"""The public certificate as it is stored, and the names for which servers present it."""

from collections.abc import Collection, Iterable
from urllib.parse import urlsplit

import msgspec

from oned.model.calls.json_rows import JsonRows
from oned.model.pools.encryption import AttributeCipher
from oned.raft.types import Member

_INTERNAL = (".localhost", ".invalid", ".svc", ".svc.cluster.local")
"""The endings of names that exist only on one machine, or inside a Kubernetes cluster."""


class PublicCertificate(msgspec.Struct, frozen=True, kw_only=True):
    """A validated certificate.

    Attributes:
        chain: in PEM, with each certificate before its issuer.
        sealed_key: its private key in PEM, encrypted with ``one_key``.
        names: its DNS names in lower case, including wildcards.
        fingerprints: the SHA-256 of each certificate of the chain.
        not_before: like ``not_after``, a time such as 2030-01-31T02:00:00Z.
    """

    chain: str
    sealed_key: str
    names: tuple[str, ...]
    fingerprints: tuple[str, ...]
    issuer: str
    not_before: str
    not_after: str

    def with_key(self, cipher: AttributeCipher | None) -> bytes | None:
        """Return the chain and the private key in PEM, or None if ``cipher`` cannot decrypt it."""
        key = cipher.open(self.sealed_key) if cipher else None
        return (self.chain + key).encode() if key else None

    def covers(self, name: str) -> bool:
        """Return True if the certificate is valid for a DNS name in lower case."""
        return name in self.names or f"*.{name.partition('.')[2]}" in self.names


ROW = JsonRows("PUBLIC_CERTIFICATE", PublicCertificate)


def hosts_of(members: Iterable[Member]) -> set[str]:
    """Return the hosts in the servers' endpoints, in lower case."""
    return {(urlsplit(member.endpoint).hostname or "").rstrip(".") for member in members}


def is_reserved(name: str, servers: Collection[str]) -> bool:
    """Return True if a name always gets a server's own certificate.

    These are the hosts of the ``servers``, and the names at which the operator, its Jobs and local
    programs call them. All of those trust only the CA of the own certificate.
    """
    return "." not in name or name.endswith(_INTERNAL) or name in servers
