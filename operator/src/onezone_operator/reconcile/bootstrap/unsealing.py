"""Plans the start of a new zone from a sealed (encrypted) backup or an encrypted archive.

A Job verifies the source, and copies a backup's bundle (the saved spec and Secrets) into a Secret.
The operator completes the OneZone's spec from it, and creates the Secrets. Until then, the zone has
neither keys nor volumes. The original's addresses are restored only once the zone is active, which
shows that the original is gone.
"""

from dataclasses import replace

from onezone_operator import naming
from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.bootstrap.restore_sources import Source, source_of_zone
from onezone_operator.reconcile.bootstrap.source_check import (
    REFUSED,
    check_job_name,
    checked_storages,
    find_key_problem,
    plan_check,
)
from onezone_operator.reconcile.identity import is_bootstrapped, zone_uuid
from onezone_operator.reconcile.objects.drift import plan_drift
from onezone_operator.reconcile.objects.policies import backup_storages
from onezone_operator.reconcile.quorum import diagnose
from onezone_operator.reconcile.sealing_steps import RestoreAddresses, RestoreSettings
from onezone_operator.reconcile.steps import CreateObject, DeleteObject, Step, Wait
from onezone_operator.resources.metadata import build_metadata, with_digest
from onezone_operator.resources.policies import build_policies
from onezone_operator.resources.services import build_access


def plan_unsealing(zone: OneZone, observed: ObservedZone) -> Step | None:
    """Return the next step that prepares a new zone's start from an encrypted source.

    Successive calls wait for the recovery key, apply the access rights and NetworkPolicies that the
    Job needs, run the Job, and restore a backup's spec and Secrets. Return None once that is done,
    or if the zone needs no recovery key.
    """
    if is_bootstrapped(zone, observed) or (source := source_of_zone(zone, observed)) is None:
        return None
    if problem := find_key_problem(source, observed):
        return Wait("RecoveryKeyMissing", problem, is_trouble=True)
    if (found := find_restore_key(zone, observed)) != zone.status.restore_key_secret:
        return Wait("SourceChecking", f"Opening {source.location} with the key in Secret {found}")
    # The CA is created next, so it shows that the check of an archive has passed.
    if source.key is None or zone.unsealed or (observed.authority and not zone.is_unsealing):
        return None
    if zone.is_unsealing and observed.sealing.has_bundle:
        return RestoreSettings()
    storages = backup_storages(zone, observed) + checked_storages(zone, observed)
    policies = build_policies(zone, backup_storages=storages)
    needed = map(with_digest, (*build_access(zone), *policies))
    return plan_drift(zone, observed, needed) or _plan_job(zone, observed, source)


def find_restore_key(zone: OneZone, observed: ObservedZone) -> str | None:
    """Return ``status.restoreKeySecret``, which then counts as if the spec had named that Secret.

    A new zone without credentials of its own needs the ``one_key`` in its backup's bundle.
    """
    if zone.status.restore_key_secret or is_bootstrapped(zone, observed):
        return zone.status.restore_key_secret
    if observed.has_credentials or zone.spec.credentials_secret_ref is not None:
        return None
    source = source_of_zone(zone, observed)
    return source.key.name if source and source.key and source.is_key_found else None


def plan_after_bundle(zone: OneZone, observed: ObservedZone) -> Step | None:
    """Return the next step that finishes a restore from a bundle, or None.

    The first deletes the Secret that held the bundle. The second, once the zone is active, adds the
    original's addresses and backup schedule to the spec.
    """
    if observed.sealing.bundle_uid:
        name = naming.bundle_secret_name(zone.name)
        return DeleteObject("Secret", name, observed.sealing.bundle_uid, "which has been used")
    if (unsealed := zone.unsealed) is None or not unsealed.when_active:
        return None
    leader = diagnose(observed, zone_uuid=zone_uuid(zone, observed)).leader
    return RestoreAddresses() if leader is not None and leader.activation == "active" else None


def _plan_job(zone: OneZone, observed: ObservedZone, source: Source) -> Step | None:
    """Return the next step that runs the Job which verifies ``source``.

    For a backup, the first step creates the empty Secret that the Job fills with the bundle. The
    next creates the Job. Then a ``Wait`` reports its progress or failure. Return None once the Job
    for an archive, which has no bundle, has succeeded.
    """
    secret = naming.bundle_secret_name(zone.name)
    if zone.is_unsealing and not observed.sealing.bundle_uid:
        manifest = {"apiVersion": "v1", "kind": "Secret", "metadata": build_metadata(zone, secret)}
        return CreateObject(manifest, "for the settings in the sealed backup")
    # A Secret that was deleted and created again is filled by a new Job.
    request = zone.metadata.uid + observed.sealing.bundle_uid
    step = plan_check(zone, observed, source, request)
    job = check_job_name(zone, observed, source, request)
    advice = f"To try again, run 'kubectl -n {zone.namespace} delete job {job}'"
    if isinstance(step, Wait) and step.reason == REFUSED:
        return replace(step, message=f"{step.message}. {advice}")
    if step is None and zone.is_unsealing:
        return Wait("SourceChecking", f"Waiting for Job {job} to fill Secret {secret}")
    return step
