"""Plans the issuance and renewal of certificates, and the rotation of the CA.

A rotation has three stages: the next CA is trusted, then it issues, then the previous one is
dropped. Each waits until every member confirms the one before in its ``/status``. Secrets reach the
servers at different times, but any two servers accept each other throughout.
"""

from collections.abc import Callable
from datetime import datetime, timedelta

from onezone_operator import naming
from onezone_operator.models.base import timestamp
from onezone_operator.models.observed import (
    SERVER_DAYS,
    ObservedApiCertificate,
    ObservedAuthority,
    ObservedZone,
    ServerReport,
)
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.status import CertificateStatus
from onezone_operator.reconcile.clock import find_skew, is_confirmed, is_future
from onezone_operator.reconcile.quorum import Diagnosis
from onezone_operator.reconcile.steps import (
    AnnounceAuthority,
    ApplyObjects,
    DropCertificates,
    IssueApiCertificate,
    IssueCertificates,
    PromoteAuthority,
    RetireAuthority,
    Step,
    Wait,
)
from onezone_operator.resources.drift import find_drift
from onezone_operator.resources.tls import api_hosts, build_certificate

PEER_LIFE = timedelta(days=SERVER_DAYS)
PEER_RENEW_BEFORE = timedelta(days=365)
API_RENEW_BEFORE = timedelta(days=60)
AUTHORITY_RENEW_BEFORE = timedelta(days=1200)
"""A certificate is renewed when a third of its life is left."""

ENDS_SOON = timedelta(days=7)
"""A certificate that expires this soon needs attention."""

ENDS_SOON_PART = 12
"""An external, short-lived certificate needs attention when a twelfth of its lifetime is left.

It is usually renewed at a third.
"""

_API = "api"
_PEER = "peer"

_CERT_MANAGER_MISSING = (
    "cert-manager is not installed in this cluster: install cert-manager, or create a Secret and "
    "name it in tls.secretRef"
)


def plan_peers_certificates(
    zone: OneZone, observed: ObservedZone, *, servers: int, now: datetime
) -> Step | None:
    """Plan to issue missing or expiring certificates for the first ``servers`` servers.

    The step also updates the trusted CAs and the key that encrypts attributes. Return None if all
    are current, or a ``Wait`` if the CA has expired. Expiry is ignored while the operator's clock
    disagrees with the zone's.
    """
    assert observed.authority is not None
    wanted = [naming.server_name(zone.name, ordinal) for ordinal in range(servers)]
    ends = observed.certificates
    may_renew = not find_skew(observed, now)
    if may_renew and (end := observed.authority.not_after) is not None and end <= now:
        # No server runs that could confirm a rotation, or this date. So a person decides.
        secret = naming.authority_secret_name(zone.name)
        return Wait(
            "AuthorityExpired",
            f"The zone's CA expired on {_day(end)}. If today is {_day(now)}, delete Secret"
            f" {secret}: the operator then creates another CA, which clients must trust",
            is_trouble=True,
        )
    missing = tuple(
        name
        for name in wanted
        if name not in ends
        or (may_renew and _is_due(ends[name], observed.authority, now + PEER_RENEW_BEFORE))
        or (is_confirmed(observed, now) and is_future(ends[name] - PEER_LIFE, now))
    )
    peers = observed.peers
    if missing or peers.trusted != observed.authority.trusted or not peers.has_one_key:
        return IssueCertificates(missing)
    return None


def plan_api_certificate(zone: OneZone, observed: ObservedZone, now: datetime) -> Step | None:
    """Return the next step that provides the API's TLS certificate, or None.

    With the zone's own CA, the step issues one that is missing or outdated. A usable one is not
    renewed while the operator's clock is wrong. With an external issuer, only a zone without a
    StatefulSet requests it from cert-manager here, or waits for it: for running servers, waiting
    would block more important steps.
    """
    certificate = observed.api_certificate
    if certificate is None or observed.authority is None:
        return None
    if zone.spec.tls.is_own:
        hosts = _hosts(zone, observed)
        reason = _why_issue(certificate, observed.authority, hosts, now)
        if is_future(certificate.not_before, now) and is_confirmed(observed, now):
            reason = "it is not valid yet"
        if not certificate.problem and find_skew(observed, now):
            return None  # clients might find the new one not valid yet
        return None if reason is None else IssueApiCertificate(hosts, reason)
    if not certificate.problem or observed.statefulset is not None:
        return None
    if observed.lacks_cert_manager:
        return Wait("CertManagerMissing", _CERT_MANAGER_MISSING, is_trouble=True)
    return plan_certificate_request(zone, observed) or Wait(
        "ApiCertificateMissing",
        f"Waiting for the API's certificate: {_problem(certificate, observed)}",
        is_trouble=True,
    )


def plan_certificate_request(zone: OneZone, observed: ObservedZone) -> Step | None:
    """Plan to apply the cert-manager Certificate, if the spec needs one and it differs.

    Return None if cert-manager is not installed, or another controller keeps reverting the object.
    """
    if zone.spec.tls.issuer_ref is None or observed.lacks_cert_manager:
        return None
    manifest = build_certificate(zone, _hosts(zone, observed))
    key = (manifest["kind"], manifest["metadata"]["name"])
    drift = find_drift(manifest, observed.objects.get(key))
    if not drift or key in observed.contested:
        return None
    return ApplyObjects((manifest,), (f"{key[0]}/{key[1]}: {drift[0]}",))


def plan_upkeep(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, servers: int, now: datetime
) -> Step | None:
    """Plan to drop unused certificates, update the request to cert-manager, or rotate the CA."""
    return (
        plan_spare_certificates(zone, observed, servers=servers)
        or plan_certificate_request(zone, observed)
        or plan_rotation(zone, observed, diagnosis, now)
    )


def plan_rotation(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, now: datetime
) -> Step | None:
    """Plan the next stage of a CA rotation that is requested, due or in progress.

    Return a ``Wait`` while servers or clients are not ready for it. While the operator's clock is
    wrong, the first two stages are not planned.
    """
    authority = observed.authority
    if authority is None or authority.fingerprint is None:
        return None
    if authority.next is not None:
        return None if find_skew(observed, now) else _plan_promotion(zone, observed, diagnosis, now)
    if authority.old is not None:
        waiting = _lagging(observed, diagnosis, _uses_new(zone, observed))
        if waiting:
            return _wait(waiting, "uses a certificate of the new CA")
        return RetireAuthority(authority.old)
    if find_skew(observed, now):
        return None
    if authority.is_rotation_wanted:
        return AnnounceAuthority(authority.fingerprint, now, "it was requested")
    end = authority.not_after
    if end is not None and end - AUTHORITY_RENEW_BEFORE <= now:
        return AnnounceAuthority(
            authority.fingerprint, now, f"the current one expires on {_day(end)}"
        )
    return None


def plan_spare_certificates(zone: OneZone, observed: ObservedZone, *, servers: int) -> Step | None:
    """Plan to remove certificates of servers beyond the first ``servers`` whose pods are gone."""
    wanted = {naming.server_name(zone.name, ordinal) for ordinal in range(servers)}
    spare = sorted(name for name in observed.peers.servers - wanted if observed.pod(name) is None)
    return DropCertificates(tuple(spare)) if spare else None


def certificate_ends(observed: ObservedZone) -> list[CertificateStatus]:
    """Return the expiry of the CA, the earliest server certificate and the API's certificate."""
    ends = {
        "authority": observed.authority.not_after if observed.authority is not None else None,
        "peers": min(observed.certificates.values(), default=None),
        "api": observed.api_certificate.not_after if observed.api_certificate else None,
    }
    return [
        CertificateStatus(name=name, not_after=timestamp(end))
        for name, end in ends.items()
        if end is not None
    ]


def certificate_trouble(observed: ObservedZone, now: datetime) -> tuple[str, str] | None:
    """Return reason and message of the most urgent problem with certificates, if any."""
    api = observed.api_certificate
    if observed.lacks_cert_manager:
        return "CertManagerMissing", _CERT_MANAGER_MISSING
    if api is not None and api.problem:
        return "ApiCertificateMissing", f"The API's certificate: {_problem(api, observed)}"
    if skew := find_skew(observed, now):
        return "ClockSkew", f"{skew}: no certificate is renewed"
    refused = sorted(
        f"{name} ({port})"
        for name, report in observed.reports.items()
        for port, certificate in report.certificates.items()
        if certificate.is_refused
    )
    if refused:
        text = "New certificate files were rejected; the previous certificates stay in use"
        return "CertificateRefused", f"{text}: {', '.join(refused)}"
    ends = {f"the certificate of {name}": end for name, end in observed.certificates.items()}
    if observed.authority is not None and observed.authority.not_after is not None:
        ends["the CA"] = observed.authority.not_after
    soon = [(end, what) for what, end in ends.items() if end - ENDS_SOON <= now]
    if api is not None and api.not_after is not None and api.not_before is not None:
        life = api.not_after - api.not_before
        if api.not_after - min(ENDS_SOON, life / ENDS_SOON_PART) <= now:
            soon.append((api.not_after, "the API's certificate"))
    if soon:
        end, what = min(soon)
        return "CertificateExpiresSoon", f"{what[0].upper()}{what[1:]} expires on {_day(end)}"
    return None


def find_unused_certificate(observed: ObservedZone) -> str | None:
    """Return why the servers do not present the desired API certificate yet, or None."""
    for (kind, name), live in observed.objects.items():
        if kind == naming.CERTIFICATE_KIND and not any(
            (condition.get("type"), condition.get("status")) == ("Ready", "True")
            and condition.get("observedGeneration") == live["metadata"].get("generation")
            for condition in (live.get("status") or {}).get("conditions") or []
        ):
            return f"Waiting until cert-manager has issued Certificate {name}"
    wanted = observed.api_certificate
    waiting = sorted(
        name
        for name, report in observed.reports.items()
        if wanted is not None
        and (used := report.certificates.get(_API)) is not None
        and used.fingerprint != wanted.fingerprint
    )
    return _wait(waiting, "uses the new API certificate").message if waiting else None


def _problem(certificate: ObservedApiCertificate, observed: ObservedZone) -> str:
    """What is wrong with the API's certificate, and what cert-manager says of it."""
    messages = [
        str(condition.get("message", ""))
        for (kind, _), live in observed.objects.items()
        if kind == naming.CERTIFICATE_KIND
        for condition in (live.get("status") or {}).get("conditions") or []
        if condition.get("type") == "Ready" and condition.get("status") != "True"
    ]
    return (
        f"{certificate.problem} (cert-manager: {messages[0]})"
        if messages and messages[0]
        else certificate.problem
    )


def _hosts(zone: OneZone, observed: ObservedZone) -> tuple[str, ...]:
    """Return the DNS names and IP addresses that the API's certificate must cover."""
    service = observed.objects.get(("Service", naming.leader_service_name(zone.name)))
    return api_hosts(zone, service)


def _why_issue(
    certificate: ObservedApiCertificate,
    authority: ObservedAuthority,
    hosts: tuple[str, ...],
    now: datetime,
) -> str | None:
    """Return why the API needs a new certificate, or None."""
    if certificate.problem:
        return certificate.problem
    if not certificate.is_of_authority:
        return "it was issued by another CA"
    if certificate.trusted != authority.trusted:
        return "the trusted CAs changed"
    missing = [host for host in hosts if host not in certificate.names]
    if missing:
        return f"it does not name {missing[0]}"
    if certificate.not_after is None or _is_due(
        certificate.not_after, authority, now + API_RENEW_BEFORE
    ):
        return "it expires soon"
    return None


def _is_due(end: datetime, authority: ObservedAuthority, horizon: datetime) -> bool:
    """Return True if a certificate's expiry ``end`` is by ``horizon``, and is not also the CA's.

    No certificate outlasts its CA. One that ends with the CA would be renewed again and again,
    which would block the CA's rotation.
    """
    return end <= horizon and end != authority.not_after


def _plan_promotion(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, now: datetime
) -> Step:
    """Plan to let the next CA issue, or to wait until servers and clients can trust it."""
    authority = observed.authority
    assert authority is not None
    assert authority.next is not None
    waiting = _lagging(observed, diagnosis, _trusts_next(zone, authority))
    if waiting:
        return _wait(waiting, "trusts the next CA")
    if zone.spec.tls.is_own and authority.announced is not None:
        overlap = timedelta(seconds=zone.spec.tls.authority_overlap_seconds)
        until = authority.announced + overlap
        if now < until:
            return Wait(
                "ClientsLearnAuthority",
                "Clients have until "
                f"{until:%Y-%m-%d %H:%M:%S} UTC to trust the next CA, ca.crt in Secret "
                f"{naming.tls_secret_name(zone.name)}",
            )
    return PromoteAuthority(authority.next)


_Check = Callable[[str, ServerReport], bool]


def _ports(zone: OneZone) -> tuple[str, ...]:
    """Return the names of the ports that use the zone's CA: "peer", and possibly "api"."""
    return (_PEER, _API) if zone.spec.tls.is_own and zone.api.protocols != "HTTP" else (_PEER,)


def _trusts_next(zone: OneZone, authority: ObservedAuthority) -> _Check:
    """Return a predicate for whether a server trusts all the zone's CAs, including the next."""

    def check(_: str, report: ServerReport) -> bool:
        """Return True if the server trusts all the zone's CAs on each port that uses them."""
        return all(
            port in report.certificates
            and report.certificates[port].authorities >= set(authority.trusted)
            for port in _ports(zone)
        )

    return check


def _uses_new(zone: OneZone, observed: ObservedZone) -> _Check:
    """Return a check that a server uses the certificates in the Secrets, from the new CA."""
    api = observed.api_certificate.fingerprint if observed.api_certificate is not None else ""

    def check(name: str, report: ServerReport) -> bool:
        """Return True if server ``name`` presents the certificates that are now in the Secrets.

        Only the ports that use the zone's CA are checked.
        """
        wanted = {_PEER: observed.peers.fingerprints.get(name), _API: api}
        return all(
            port in report.certificates and report.certificates[port].fingerprint == wanted[port]
            for port in _ports(zone)
        )

    return check


def _lagging(observed: ObservedZone, diagnosis: Diagnosis, check: _Check) -> list[str]:
    """Return the members that fail the check or do not answer."""
    return [
        member.name
        for member in diagnosis.members
        if (report := observed.reports.get(member.name)) is None or not check(member.name, report)
    ]


def _wait(names: list[str], awaited: str) -> Wait:
    """Return a ``Wait`` with the message "Waiting until <names> <awaited>"."""
    return Wait("CertificatesSpreading", f"Waiting until {', '.join(names)} {awaited}")


def _day(moment: datetime) -> str:
    """Format a date as YYYY-MM-DD."""
    return f"{moment:%Y-%m-%d}"
