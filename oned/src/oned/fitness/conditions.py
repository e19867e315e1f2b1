"""Finds standing problems in a server's ``/status``: see docs/reference/admin-api.md.

Each ``of_x`` function yields a ``Finding`` for each standing problem in one part of the status.
"""

from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from datetime import datetime
from typing import Any
from urllib.parse import urlsplit

from oned.base.addresses import is_loopback
from oned.fitness import problems
from oned.fitness.impairments import Finding, Severity, listed
from oned.fitness.reports import FRESH_SECONDS

type Section = Mapping[str, Any]

LAG_MAX = 1000
SILENT_MASTER_SECONDS = 60
ARCHIVE_LAG_SECONDS = 60
STANDBY_LAG_SECONDS = 300
FLAPPING_ELECTIONS = 3
FLAPPING_SECONDS = 900
CERTIFICATE_DAYS = 30
AUTHORITY_DAYS = 365
CRITICAL_DAYS = 7
_DAY = 86400


def of_status(status: Section) -> Iterator[Finding]:
    """Yield the problems with certificates, replication, archive, standby, federation, takeover.

    ``status`` is the content of ``/status``, with the server's recent ``elections`` as an extra
    key.
    """
    yield from of_certificates(status["certificates"], status["time"])
    yield from _of_replication(status)
    yield from _of_copies(status["archive"], status["standby"])
    yield from _of_federation(status["federation"] or {})
    if advice := status["takeover"]:
        text = "Another zone may have taken over"
        yield problems.TAKEOVER.found(text, remedy=f"{advice}.")


def of_certificates(certificates: Mapping[str, Section], now: float) -> Iterator[Finding]:
    """Yield a finding for each port's certificate or CA that expires soon or has expired."""
    for port, certificate in certificates.items():
        if severity := _urgency(certificate, now, CERTIFICATE_DAYS):
            text = f"has a certificate on its {port} port that {_ending(certificate, now)}"
            yield problems.CERTIFICATE.found(text, severity=severity)
        issuer = certificate["issuer"]
        if issuer and (severity := _urgency(issuer, now, AUTHORITY_DAYS)):
            text = f"The CA of the {port} certificates {_ending(issuer, now)}"
            yield problems.AUTHORITY.found(text, severity=severity)


def of_public_certificate(validity: Section, now: float) -> Iterator[Finding]:
    """Yield a finding if the public certificate expires soon or has expired."""
    if severity := _urgency(validity, now, CERTIFICATE_DAYS):
        text = f"The public certificate {_ending(validity, now)}"
        yield problems.PUBLIC_CERTIFICATE.found(text, severity=severity)


def _urgency(validity: Section, now: float, days: int) -> Severity | None:
    """Return how severe a certificate's coming expiry is, or None if it is still far away.

    The warning begins ``days`` before the expiry, and becomes critical at ``CRITICAL_DAYS``. Both
    limits shrink with the lifetime, since short-lived certificates are renewed late.
    """
    end = _seconds(validity["not_after"])
    left = end - now
    lifetime = end - _seconds(validity["not_before"])
    if left < min(lifetime / 12, CRITICAL_DAYS * _DAY):
        return Severity.CRITICAL
    return Severity.DEGRADED if left < min(lifetime / 4, days * _DAY) else None


def _ending(validity: Section, now: float) -> str:
    """Return the phrase "expires at DATE" or "expired at DATE" for a certificate."""
    end = validity["not_after"]
    return f"{'expires' if _seconds(end) > now else 'expired'} at {end}"


def _seconds(moment: str) -> float:
    """Convert an ISO 8601 time to seconds since the epoch."""
    return datetime.fromisoformat(moment).timestamp()


def _of_replication(status: Section) -> Iterator[Finding]:
    """Yield findings if voters lag far behind, or if the leader has changed too often."""
    if behind := [member["name"] for member in status["members"] if _lags(member)]:
        text = f"The leader is more than {LAG_MAX:,} entries ahead of {listed(behind)}"
        yield problems.LAGGING.found(text)
    recent = sum(
        election["is_exact"] and election["age_seconds"] < FLAPPING_SECONDS
        for election in status["elections"]
    )
    if recent > FLAPPING_ELECTIONS:
        text = f"The leader has changed {recent} times in {FLAPPING_SECONDS // 60} minutes"
        yield problems.FLAPPING.found(text)


def _lags(member: Section) -> bool:
    """Return True if a member votes and answers, but is more than ``LAG_MAX`` entries behind.

    Learners and unreachable servers are reported as separate problems.
    """
    silence = member["last_contact_seconds"]
    answers = silence is not None and silence < FRESH_SECONDS
    return bool(member["voter"] and answers and (member["lag"] or 0) > LAG_MAX)


def _of_copies(archive: Section | None, standby: Section | None) -> Iterator[Finding]:
    """Yield a finding each if the log's archive, or this standby zone, fails or lags."""
    if archive and archive["errors"]:
        yield problems.ARCHIVE.found("The zone's archive cannot be written")
    elif archive and archive["lag_seconds"] > ARCHIVE_LAG_SECONDS:
        yield problems.ARCHIVE.found("The zone's archive is more than a minute behind")
    if standby and standby["error"]:
        yield problems.STANDBY.found("This standby cannot follow its primary")
    elif standby and standby["lag_seconds"] > STANDBY_LAG_SECONDS:
        yield problems.STANDBY.found("This standby is more than five minutes behind its primary")


def _of_federation(federation: Section) -> Iterator[Finding]:
    """Yield a finding if this zone was replaced, or is a blocked master or an outdated slave.

    A master is blocked while it cannot finish its recovery from a backup. A slave is outdated if
    its master does not answer, or is far ahead.
    """
    if federation.get("is_replaced"):
        text = "A promoted standby or a later copy has replaced this zone in its federation"
        yield problems.TAKEOVER.found(text)
    elif reason := federation.get("waiting"):
        text = f"This restored master changes no shared object yet: {reason.rstrip('.')}"
        yield problems.FEDERATION_WAITING.found(text)
    elif federation.get("silence_seconds", 0) > SILENT_MASTER_SECONDS:
        yield problems.FEDERATION.found("The federation's master does not answer")
    elif (federation.get("lag") or 0) > LAG_MAX:
        yield problems.FEDERATION.found("The zone is far behind the federation's master")


def of_activation(phase: str, advice: str, zone_id: int, *, is_standby: bool) -> Iterator[Finding]:
    """Yield an ``INACTIVE`` finding unless the zone's activation ``phase`` is "active".

    An inactive zone changes nothing on its hosts. ``advice``, if not empty, becomes the remedy.
    """
    if phase == "active":
        return
    if advice:
        text = "The zone is not activated"
        remedy = f"{advice}."
    elif phase == "activating":
        text = "This imported zone is being activated"
        remedy = "Wait."
    else:
        text = "This zone was imported, and is not activated yet: it starts or changes no VM"
        command = f"onezone activate {zone_id}"
        remedy = f"Stop the old front-ends, and run '{command} --check' and '{command}'."
    severity = Severity.NOTICE if is_standby or phase != "inactive" else None
    yield problems.INACTIVE.found(text, severity=severity, remedy=remedy)


def is_refused(endpoint: str, servers: Iterable[str]) -> bool:
    """Whether ``endpoint`` names plain HTTP beyond loopback, on a port that demands HTTPS.

    ``servers`` are the endpoint URLs of the zone's servers.
    """
    with suppress(ValueError):
        own, *others = map(urlsplit, (endpoint, *servers))
        if own.scheme == "http" and not is_loopback(own.hostname or ""):
            return ("https", own.port) in [(url.scheme, url.port) for url in others]
    return False


def of_endpoint(zone_id: int, endpoint: str, servers: Iterable[str]) -> Iterator[Finding]:
    """Yield a finding if the zone's ``endpoint`` is refused by its ``servers``."""
    if is_refused(endpoint, servers):
        url = urlsplit(endpoint)
        public = f"http://{url.netloc.rpartition('@')[2]}{url.path}"
        text = f"The zone's ENDPOINT is {public}, but its servers serve only HTTPS"
        yield problems.ENDPOINT.found(text, remedy=f"Change it with 'onezone update {zone_id}'.")
