"""Models how servers load certificates when the kubelet updates their files.

At every moment, any two running servers must accept each other, and clients every server. A
rotation must not assume that files arrive everywhere at once.
"""

import base64
import functools
from typing import Any

from cryptography import x509
from cryptography.exceptions import InvalidSignature

from onezone_operator import naming
from onezone_operator.kube.authority import fingerprints
from onezone_operator.models.observed import ReportedCertificate
from tests.operator.support.cluster import ZONE, Cluster, ViolationError

DELAY = 2
"""Ticks by which each server gets a changed Secret later than the one before."""


class Certificates:
    """The certificates that a server has loaded: for peers, and for the API if it uses HTTPS."""

    def __init__(self) -> None:
        self.trusted: dict[str, bytes] = {}
        self.shown: dict[str, bytes] = {}
        self.version: tuple[str, ...] | None = None
        self.due_in: int | None = None

    def load(self, which: str, authority: bytes, certificate: bytes) -> None:
        """Load these if the CA has issued the certificate; else keep the previous ones."""
        if _is_issued(certificate, authority):
            self.trusted[which], self.shown[which] = authority, certificate

    def report(self) -> dict[str, ReportedCertificate]:
        return {
            which: ReportedCertificate(
                fingerprints(self.shown[which])[0], frozenset(fingerprints(self.trusted[which]))
            )
            for which in self.shown
        }


def run_kubelet(cluster: Cluster, name: str, loaded: Certificates) -> None:
    """Update a server's files: at once if it is starting, else with a delay."""
    secrets = (naming.peers_secret_name(ZONE), _api_secret(cluster, name))
    version = tuple(
        cluster.objects[("Secret", secret)]["metadata"]["resourceVersion"]
        for secret in secrets
        if ("Secret", secret) in cluster.objects
    )
    if version == loaded.version:
        return
    if loaded.due_in is None and loaded.version is not None:
        loaded.due_in = DELAY * (naming.server_ordinal(ZONE, name) or 0)
    if loaded.due_in:
        loaded.due_in -= 1
        return
    loaded.version, loaded.due_in = version, None
    _load(cluster, name, loaded)


def _api_secret(cluster: Cluster, name: str) -> str:
    """The Secret that a pod mounts for HTTPS; empty if it has none."""
    volumes = cluster.objects["Pod", name]["spec"]["volumes"]
    return next((it["secret"]["secretName"] for it in volumes if it["name"] == "tls"), "")


def _load(cluster: Cluster, name: str, loaded: Certificates) -> None:
    peers = _data(cluster, naming.peers_secret_name(ZONE))
    if {naming.AUTHORITY_KEY, f"{name}.crt", f"{name}.key"} <= set(peers):
        loaded.load("peer", peers[naming.AUTHORITY_KEY], peers[f"{name}.crt"])
    tls = _data(cluster, _api_secret(cluster, name))
    if "API_TLS" in cluster.objects["Pod", name]["config"] and tls:
        loaded.load("api", tls[naming.AUTHORITY_KEY], tls[naming.TLS_CERTIFICATE_KEY])


def check_acceptance(servers: dict[str, Certificates]) -> None:
    """Raise unless all servers accept each other, on both ports."""
    for one, mine in servers.items():
        for other, theirs in servers.items():
            for which in mine.trusted.keys() & theirs.shown.keys():
                if not _is_issued(theirs.shown[which], mine.trusted[which]):
                    raise ViolationError(f"{one} does not accept {other} ({which})")


def _data(cluster: Cluster, name: str) -> dict[str, bytes]:
    secret: dict[str, Any] = cluster.objects.get(("Secret", name), {})
    return {key: base64.b64decode(value) for key, value in secret.get("data", {}).items()}


@functools.lru_cache(maxsize=4096)
def _is_issued(certificate: bytes, authorities: bytes) -> bool:
    leaf = x509.load_pem_x509_certificate(certificate)
    for authority in x509.load_pem_x509_certificates(authorities):
        try:
            leaf.verify_directly_issued_by(authority)
        except ValueError, TypeError, InvalidSignature:
            continue
        return True
    return False
