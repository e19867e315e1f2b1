"""Finds a Secret or ConfigMap that the spec names and that does not exist.

Servers start without most of these, so nothing else would report them. They are not watched,
so they are read only until the spec is in force: a zone at rest asks the API server nothing.
"""

from collections.abc import Iterator

from onezone_operator import naming
from onezone_operator.errors import NotFound
from onezone_operator.kube.interface import KubeApi
from onezone_operator.models.onezone import OneZone, OneZoneSpec
from onezone_operator.models.sealing import RECOVERY_KEY, SEALING_KEY
from onezone_operator.resources.mysql import mysql_secret_keys


async def find_missing_reference(kube: KubeApi, zone: OneZone) -> str:
    """Return a message about the first missing object or key, or "" if none is missing.

    Nothing is checked once the current spec is reconciled.
    """
    known = zone.status.condition("Reconciled")
    if known and (known.status, known.observed_generation) == ("True", zone.metadata.generation):
        return ""
    for path, kind, name, key in _references(zone.spec):
        if zone.has_default_key and name == naming.sealing_secret_name(zone.name):
            continue  # The operator creates it, and reports its loss itself.
        try:
            live = await kube.get(kind, zone.namespace, name)
        except NotFound:
            return f"{path}: {kind} {name} does not exist"
        if key and key not in (live.get("data") or {}):
            return f"{path}: {kind} {name} has no key {key}"
    return ""


def _of_logins(spec: OneZoneSpec) -> Iterator[tuple[str, str, str, str]]:
    """Yield (field, kind, name, key) for the Secrets of LDAP, OIDC and MySQL."""
    if spec.ldap is not None:
        yield "spec.ldap.secretRef", "Secret", spec.ldap.secret_ref.name, "ldap_auth.conf"
    if spec.oidc is not None and (client := spec.oidc.secret_ref) is not None:
        yield "spec.oidc.secretRef", "Secret", client.name, naming.OIDC_SECRET_KEY
    for field, name, key in mysql_secret_keys(spec.database.mysql):
        yield field, "Secret", name, key


def _of_sealing(spec: OneZoneSpec) -> Iterator[tuple[str, str, str, str]]:
    """Yield (field, kind, name, key) for the Secrets with the keys of encrypted backups."""
    if spec.sealing is not None:
        yield "spec.sealing.secretRef", "Secret", spec.sealing.secret_ref.name, SEALING_KEY
    if spec.standby is not None and (key := spec.standby.recovery_key_secret_ref) is not None:
        yield "spec.standby.recoveryKeySecretRef", "Secret", key.name, RECOVERY_KEY


def _references(spec: OneZoneSpec) -> Iterator[tuple[str, str, str, str]]:
    """Yield (field, kind, name, required key or "") for each Secret and ConfigMap to check."""
    yield from _of_logins(spec)
    yield from _of_sealing(spec)
    if spec.cloud_metrics and (token := spec.cloud_metrics.token_secret_ref) is not None:
        yield "spec.cloudMetrics.tokenSecretRef", "Secret", token.name, naming.METRICS_TOKEN_KEY
    if (scripts := spec.hooks.config_map_ref) is not None:
        yield "spec.hooks.configMapRef", "ConfigMap", scripts.name, ""
    if (authorities := spec.outbound.ca_secret_ref) is not None:
        yield "spec.outbound.caSecretRef", "Secret", authorities.name, naming.AUTHORITY_KEY
    for source in (each.value_from for each in spec.pods.env if each.value_from):
        for kind, ref in (
            ("Secret", source.secret_key_ref),
            ("ConfigMap", source.config_map_key_ref),
        ):
            if ref is not None and not ref.optional:
                yield "spec.pods.env", kind, ref.name, ref.key
    for volume in spec.pods.volumes:
        if volume.secret is not None and not volume.secret.optional:
            yield "spec.pods.volumes", "Secret", volume.secret.secret_name, ""
        if volume.config_map is not None and not volume.config_map.optional:
            yield "spec.pods.volumes", "ConfigMap", volume.config_map.name, ""
    for field, part in (("backup", spec.backup), ("archive", spec.archive)):
        bucket = part.storage.s3 if part and part.storage else None
        for secret in (bucket.credentials_secret_ref, bucket.ca_secret_ref) if bucket else ():
            if secret is not None:
                yield f"spec.{field}.storage.s3", "Secret", secret.name, ""
