"""Plans a new zone: its identity, its Secrets, and the seed server that creates the database.

A zone is bootstrapped once. The CA's Secret, the status and every volume record that, and while any
of them exists, no server may create a database again.
"""

from dataclasses import replace
from datetime import datetime

from onezone_operator import naming
from onezone_operator.models.inventory import AUTHORITY, LOGIN, ONE_KEY
from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.identity import is_bootstrapped, zone_uuid
from onezone_operator.reconcile.keys import find_lost_keys
from onezone_operator.reconcile.objects.certificates import (
    plan_api_certificate,
    plan_peers_certificates,
)
from onezone_operator.reconcile.objects.patches import build_owner_patch
from onezone_operator.reconcile.refusals import unless_refused
from onezone_operator.reconcile.steps import (
    CreateAuthority,
    CreateCredentials,
    CreateSshKey,
    IssueCertificates,
    RecordBootstrap,
    SetReplicas,
    Step,
    Wait,
)
from onezone_operator.resources.children import Shape, build_sized_stateful_set
from onezone_operator.resources.metadata import build_metadata, is_foreign


def plan_secrets(
    zone: OneZone, observed: ObservedZone, *, servers: int, now: datetime
) -> Step | None:
    """Return the next step for the zone's CA, credentials, SSH key and certificates, or None.

    ``servers`` is the number of servers that need a certificate. While a key is lost, none is
    created, and certificates are issued only if the CA and ``one_key`` are left.
    """
    lost = find_lost_keys(zone, observed, now)
    if AUTHORITY in lost or ONE_KEY in lost:
        return None
    if observed.authority is None or observed.authority.fingerprint is None:
        return _plan_authority(zone, observed)
    return (
        (None if lost else _plan_credentials(zone, observed) or _plan_ssh_key(zone, observed))
        or _plan_adoption(zone, observed)
        or plan_peers_certificates(zone, observed, servers=servers, now=now)
        or _plan_one_key_copy(zone, observed)
        or plan_api_certificate(zone, observed, now)
    )


def _plan_one_key_copy(zone: OneZone, observed: ObservedZone) -> Step | None:
    """Plan to copy ``one_key`` back into the operator's own Secret with the login, or return None.

    A user's Secret may be kept in sync by a tool, which would remove the key again each time.
    """
    live = observed.objects.get(("Secret", zone.auth_secret_name))
    is_writable = LOGIN.is_used(zone) and live is not None and not live.get("immutable")
    step = IssueCertificates(()) if is_writable and observed.keys.login_lacks_one_key else None
    return unless_refused(zone, observed, step)


def _plan_adoption(zone: OneZone, observed: ObservedZone) -> Step | None:
    """Plan to make the OneZone own the API's certificate, if it was restored without its owner."""
    name = naming.tls_secret_name(zone.name)
    live = observed.objects.get(("Secret", name)) if zone.spec.tls.is_own else None
    if live and not live["metadata"].get("ownerReferences") and not is_foreign(zone, live):
        owners = build_metadata(zone, name)["ownerReferences"]
        return build_owner_patch("Secret", name, live["metadata"]["resourceVersion"], owners)
    return None


def plan_record(zone: OneZone, observed: ObservedZone) -> Step | None:
    """Plan to record in the CA's Secret that the zone's database exists, or return None.

    This is urgent: until then, a seed that loses its volume would create a second zone. If the seed
    has another zone's database, return a ``Wait``.
    """
    authority = observed.authority
    if authority is None or authority.fingerprint is None or authority.bootstrapped:
        return None
    expected = zone_uuid(zone, observed)
    seed = naming.server_name(zone.name, 0)
    report = observed.reports.get(seed)
    if report is not None and report.initialised and not zone.status.bootstrapped:
        if report.zone_uuid != expected:
            return Wait(
                "ZoneMismatch",
                f"{seed} has the database of zone {report.zone_uuid}, not of {expected}",
                is_trouble=True,
            )
        return RecordBootstrap(report.zone_uuid)
    return RecordBootstrap(str(expected)) if zone.status.bootstrapped else None


def plan_bootstrap(zone: OneZone, observed: ObservedZone, shape: Shape) -> Step | None:
    """Plan to run only the seed's pod, and wait for it. Return None once the database exists."""
    assert observed.statefulset is not None
    if is_bootstrapped(zone, observed):
        return None
    pods = observed.statefulset.replicas
    if pods != 1:
        # Someone scaled the StatefulSet.
        manifest = build_sized_stateful_set(zone, replace(shape, replicas=1))
        return SetReplicas(manifest, pods, 1)
    seed = naming.server_name(zone.name, 0)
    pod = observed.pod(seed)
    trouble = f": {pod.trouble}" if pod is not None and pod.trouble else ""
    return Wait(
        "SeedStarting",
        f"Waiting for {seed} to create the zone's database{trouble}",
        is_trouble=bool(trouble),
    )


def _plan_authority(zone: OneZone, observed: ObservedZone) -> Step:
    """Plan to create the CA, reusing the known zone UUID or that of retained volumes, if any.

    Return a ``Wait`` if the UUID is unknown, and the volumes belong to several zones.
    """
    known_uuid = zone_uuid(zone, observed)
    uuids = sorted({volume.zone_uuid for volume in observed.volumes if volume.zone_uuid})
    if known_uuid is None and len(uuids) > 1:
        return Wait(
            "VolumesOfDifferentZones",
            f"Volumes of several earlier zones exist: {', '.join(uuids)}. Delete those not needed",
            is_trouble=True,
        )
    # Adopt retained volumes without a CA: they are from an earlier OneZone of this name.
    adopted = known_uuid is None and bool(uuids)
    # If that zone never got past its seed's unbound PVC, the database is still to be created.
    seed = f"{naming.DATA_VOLUME}-{naming.server_name(zone.name, 0)}"
    has_data = any(volume.is_bound or volume.name != seed for volume in observed.volumes)
    return CreateAuthority(
        uuids[0] if adopted else known_uuid,
        bootstrapped=(adopted and has_data) or is_bootstrapped(zone, observed),
    )


def _plan_credentials(zone: OneZone, observed: ObservedZone) -> Step | None:
    """Plan to create the missing Secret with oneadmin's credentials, or return None.

    If the spec names the user's own Secret, return a ``Wait`` while that is missing or unusable.
    """
    if observed.has_credentials:
        return None
    if (reference := zone.spec.credentials_secret_ref) is None:
        return CreateCredentials()
    return Wait(
        "CredentialsMissing",
        f"Waiting for Secret {reference.name} with key {naming.AUTH_KEY} (oneadmin:<password>)",
        is_trouble=True,
    )


def _plan_ssh_key(zone: OneZone, observed: ObservedZone) -> Step | None:
    """Plan to create the missing SSH Secret. Hosts trust the key, so it is never replaced."""
    is_there = ("Secret", naming.ssh_secret_name(zone.name)) in observed.objects
    return None if is_there else CreateSshKey()
