"""Presents the zone's public certificate, which is stored in the database, on the API's port."""

import ssl
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from typing import Any

import structlog

from oned.base import own_names
from oned.base.errors import StorageError
from oned.fitness import conditions, problems
from oned.fitness.impairments import Finding
from oned.fitness.probe import Probe
from oned.model.common import sealing
from oned.model.tables import attributes
from oned.net import tls
from oned.node import Node
from oned.resources.zone.certificate import stored
from oned.resources.zone.certificate.stored import PublicCertificate
from oned.transactions.services import Followed
from oned.transactions.vault import Vault

_log = structlog.get_logger()


class Presenter(Probe[None]):
    """Keeps a TLS context current with the stored certificate, and reports its problems.

    While a new certificate cannot be loaded, or the database cannot be read, the previous one stays
    in use. An expired one does too: clients then name the real cause.
    """

    name = "public certificate"

    def __init__(self, node: Node, vault: Vault, now: Callable[[], float]) -> None:
        self._node = node
        self._vault = vault
        self._now = now
        self._row = Followed(node, attributes.TABLE, stored.ROW.get)
        self._stored: PublicCertificate | None = None
        self._used: tuple[PublicCertificate, ssl.SSLContext] | None = None
        self._tried: object = None
        self._fault = ""

    def context_for(self, name: str) -> ssl.SSLContext | None:
        """Return the context for a client that sent ``name`` as SNI; None for the usual one."""
        self._refresh()
        if self._used is None or own_names.is_marked(name):
            return None
        certificate, context = self._used
        name = name.lower().rstrip(".")
        servers = stored.hosts_of(self._node.configuration().members)
        is_public = certificate.covers(name) and not stored.is_reserved(name, servers)
        return context if is_public else None

    def report(self) -> dict[str, Any] | None:
        """Return the section of ``/status``, or None if the zone has no public certificate."""
        self._refresh()
        if self._stored is None:
            return None
        return {
            "fingerprints": list(self._stored.fingerprints),
            "not_after": self._stored.not_after,
            "refused": bool(self._fault),
        }

    def judge(self, _peers: Mapping[str, None]) -> Iterator[Finding]:
        """Yield findings if the certificate expires soon, or this server cannot use it."""
        self._refresh()
        if (certificate := self._stored) is not None:
            validity = {"not_before": certificate.not_before, "not_after": certificate.not_after}
            yield from conditions.of_public_certificate(validity, self._now())
        if self._fault:
            yield problems.PUBLIC_CERTIFICATE_UNUSABLE.found(self._fault)

    def _refresh(self) -> None:
        """Load the stored certificate, if it or this server's one_key has changed."""
        if self._node.database != "ok":
            return
        with suppress(StorageError):  # the store has reported it
            self._stored = certificate = self._row.value
            if certificate is None:
                self._used, self._tried, self._fault = None, None, ""
                return
            cipher = self._vault.cipher()
            if (attempt := (certificate, cipher and cipher.keys)) != self._tried:
                # The zone's former keys are needed until adopt-key has encrypted the row again.
                pair = certificate.with_key(sealing.completed(self._node.reader, cipher) or cipher)
                self._fault = self._load(certificate, pair)
                self._tried = attempt

    def _load(self, certificate: PublicCertificate, pair: bytes | None) -> str:
        """Use ``pair``, the certificate's chain and key. Return why that failed, or else ""."""
        if pair is None:
            return "cannot decrypt the public certificate's key with its one_key"
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        try:
            tls.load_chain_from_memory(context, pair)
        except OSError as error:
            return f"cannot load the public certificate: {error}"
        self._used = certificate, context
        _log.info(
            "certificate loaded",
            which="public",
            fingerprint=certificate.fingerprints[0],
            not_after=certificate.not_after,
        )
        return ""
