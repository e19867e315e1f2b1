"""Before a server starts, replaces the certificates that became unusable while it was off."""

import threading
import time
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

from cryptography import x509

from oned.base.errors import OnedError
from oned.config import Config, Environment
from oned.net import pki
from oned.net.pki.files import load_certificate, load_certificates
from oned.server import identity
from oned.server.enrolment import renewal

ASKING_SECONDS = 2.0
"""The longest that a server with valid certificates waits to learn whether the CA has changed."""


def catch_up(config: Config, environment: Environment, authority: Path) -> list[Path]:
    """Renew the due certificates if one is unusable or the CA has changed; return their paths.

    Otherwise, certificates that are merely due are left to the daily job: the clock may be wrong
    during a boot. Nothing is done in a pod, on a solo server or non-member, or if the peer
    certificate is missing or not valid yet.

    Raises:
        OnedError: one needs renewal, and the CA refuses or cannot be reached. Also if a local file
            is unusable, or the local CA is another zone's.
    """
    own = config.peer.directory / f"{environment.server_name}.crt"
    if config.federation.solo or environment.pod_name or not own.exists():
        return []
    certificate = load_certificate(own)
    now = datetime.now(UTC)
    is_member = identity.members(environment).named(environment.server_name) is not None
    if not is_member or now < certificate.not_valid_before_utc:
        return []
    trusted = load_certificates(own.with_name(pki.AUTHORITY_CERTIFICATE))
    if (
        renewal.is_usable(own, trusted)
        and not _has_api_expired(config, now)
        and not _has_missed_rotation(config, environment, authority, trusted)
    ):
        return []
    source = renewal.find_source(config, environment, authority, None)
    if isinstance(source, renewal.Here):  # No second machine checks the dates.
        source = renewal.Here(replace(source.zone, backdates=True))
    return renewal.replace_due(config, environment, source, now)


def _has_api_expired(config: Config, now: datetime) -> bool:
    """Return True if the API port has a certificate file, and that certificate has expired."""
    if not config.api_tls.certificate.exists():
        return False
    return load_certificate(config.api_tls.certificate).not_valid_after_utc <= now


def _has_missed_rotation(
    config: Config, environment: Environment, authority: Path, trusted: tuple[x509.Certificate, ...]
) -> bool:
    """Return True if the zone's CA reports other CAs than ``trusted`` within ``ASKING_SECONDS``.

    All possible locations are asked concurrently, in threads, so that no dead machine or resolver
    delays the start.
    """
    has_changed = threading.Event()

    def ask(source: renewal.Source) -> None:
        """Set ``has_changed`` if this source's CAs differ from ``trusted``. Ignore a failure."""
        with suppress(OnedError):
            if set(x509.load_pem_x509_certificates(source.authorities())) != set(trusted):
                has_changed.set()

    threads = [
        threading.Thread(target=ask, args=(source,), daemon=True)
        for source in renewal.possible_sources(config, environment, authority)
    ]
    for thread in threads:
        thread.start()
    deadline = time.monotonic() + ASKING_SECONDS
    for thread in threads:
        thread.join(max(deadline - time.monotonic(), 0))
    return has_changed.is_set()
