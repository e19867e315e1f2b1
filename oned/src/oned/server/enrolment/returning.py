"""Before a server starts, gets the certificates that it lacks, or that became unusable."""

import threading
import time
from collections.abc import Sequence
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
from oned.server.enrolment.joining import issuing_zone

ASKING_SECONDS = 2.0
"""The longest that a server with valid certificates waits for the CA to answer."""


def catch_up(config: Config, environment: Environment, authority: Path) -> list[Path]:
    """Renew the due certificates if one is unusable or the CA has changed; return their paths.

    The same happens if the API's is missing or lacks a host, and the CA answers at once. Otherwise,
    certificates that are merely due are left to the daily job: the clock may be wrong during a
    boot. Nothing is done in a pod or on a non-member, or if the peer certificate is missing or not
    valid yet.

    Raises:
        OnedError: one needs renewal, and the CA refuses or cannot be reached. Also if a local file
            is unusable, or the local CA is another zone's.
    """
    own = config.peer.directory / f"{environment.server_name}.crt"
    solo = config.federation.solo
    if environment.pod_name or not (solo or own.exists()):
        return []
    now = datetime.now(UTC)
    api = config.api_tls.certificate
    has_expired = api.exists() and load_certificate(api).not_valid_after_utc <= now
    is_lacking = not api.exists() or bool(
        issuing_zone(api) and renewal.unnamed_hosts(config, environment)
    )
    if solo:
        sources = renewal.possible_sources(config, environment, authority)
        sources = sources if has_expired or is_lacking else []
    else:
        is_member = identity.members(environment).named(environment.server_name) is not None
        if not is_member or now < load_certificate(own).not_valid_before_utc:
            return []
        trusted = load_certificates(own.with_name(pki.AUTHORITY_CERTIFICATE))
        if has_expired or not renewal.is_usable(own, trusted):
            sources = [renewal.find_source(config, environment, authority, None)]
        else:
            answers = _ask_briefly(renewal.possible_sources(config, environment, authority))
            sources = [source for source, theirs in answers if is_lacking or theirs != set(trusted)]
    if not sources:
        return []
    source = sources[0]
    if isinstance(source, renewal.Here):  # No second machine checks the dates.
        source = renewal.Here(replace(source.zone, backdates=True))
    return renewal.replace_due(config, environment, source, now)


def _ask_briefly(
    sources: Sequence[renewal.Source],
) -> list[tuple[renewal.Source, set[x509.Certificate]]]:
    """Return the sources that answer within ``ASKING_SECONDS``, each with the CAs that it trusts.

    They are asked concurrently, in threads, so that no dead machine or resolver delays the start.
    """
    answers = []

    def ask(source: renewal.Source) -> None:
        with suppress(OnedError):
            answers.append((source, set(x509.load_pem_x509_certificates(source.authorities()))))

    threads = [threading.Thread(target=ask, args=(source,), daemon=True) for source in sources]
    for thread in threads:
        thread.start()
    deadline = time.monotonic() + ASKING_SECONDS
    for thread in threads:
        thread.join(max(deadline - time.monotonic(), 0))
    return answers.copy()
