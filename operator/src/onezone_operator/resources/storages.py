"""Builds a container's ``Access`` to a backup storage (a PVC or S3), and URLs of files in it.

An ``Access`` is a set of environment variables, mounts and volumes.
"""

from dataclasses import dataclass
from typing import Any

from onezone_operator.models.backups import BackupStorage, S3Storage, WebIdentity

MOUNT = "/backups"
_CA_MOUNT = "/etc/one/s3"
_TOKEN_MOUNT = "/etc/one/s3-identity"  # noqa: S105 - a path
_TOKEN_SECONDS = 3600
_KEYS = ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY")


@dataclass(frozen=True, slots=True)
class Access:
    """The variables, mounts and volumes that a container needs to reach something."""

    environment: tuple[dict[str, Any], ...] = ()
    mounts: tuple[dict[str, Any], ...] = ()
    volumes: tuple[dict[str, Any], ...] = ()

    def __add__(self, other: Access) -> Access:
        """Concatenate the variables, mounts and volumes of both."""
        return Access(
            self.environment + other.environment,
            self.mounts + other.mounts,
            self.volumes + other.volumes,
        )


def file_location(storage: BackupStorage, zone: str, file: str) -> str:
    """Return the ``file://`` or ``s3://`` URL of a file in a zone's folder of the storage."""
    if storage.volume is not None:
        return "file://" + _joined(MOUNT, storage.volume.path, zone, file)
    assert storage.s3 is not None
    return "s3://" + _joined(storage.s3.bucket, storage.s3.prefix, zone, file)


def build_access_to(
    storage: BackupStorage | None, *, read_only: bool = False, volume: str = ""
) -> Access:
    """Return the variables, mounts and volumes with which a container reaches ``storage``.

    The result is empty for None. S3 keys are only referenced in their Secret. ``read_only`` affects
    only a PVC. ``volume`` names the volumes, for a pod that reaches several storages.
    """
    if storage is None:
        return Access()
    if storage.volume is not None:
        claim: dict[str, Any] = {"claimName": storage.volume.claim_name}
        name = volume or "backups"
        mount: dict[str, Any] = {"name": name, "mountPath": MOUNT}
        if read_only:
            mount["readOnly"] = True
        return Access(mounts=(mount,), volumes=({"name": name, "persistentVolumeClaim": claim},))
    assert storage.s3 is not None
    s3 = storage.s3
    return (
        _keys(s3)
        + _identity(s3.web_identity, f"{volume or 's3'}-token")
        + _variables(AWS_REGION=s3.region, AWS_ENDPOINT_URL=s3.endpoint)
        + _authority(s3, volume or "s3-ca")
    )


def _keys(s3: S3Storage) -> Access:
    """Return the variables that read the S3 keys from their Secret, if there is one."""
    if (secret := s3.credentials_secret_ref) is None:
        return Access()
    return Access(
        tuple(
            {"name": key, "valueFrom": {"secretKeyRef": {"name": secret.name, "key": key}}}
            for key in _KEYS
        )
    )


def _identity(identity: WebIdentity | None, volume: str) -> Access:
    """Return the variables and the ServiceAccount token for a web identity login to S3, if any.

    Without a role ARN, only the STS endpoint is set.
    """
    if identity is None:
        return Access()
    service = _variables(AWS_ENDPOINT_URL_STS=identity.sts_endpoint)
    if identity.role_arn is None:
        return service  # a webhook adds the rest
    token = {"path": "token", "audience": identity.audience, "expirationSeconds": _TOKEN_SECONDS}
    source = {"projected": {"defaultMode": 0o440, "sources": [{"serviceAccountToken": token}]}}
    role = _variables(
        AWS_ROLE_ARN=identity.role_arn, AWS_WEB_IDENTITY_TOKEN_FILE=f"{_TOKEN_MOUNT}/token"
    )
    return service + role + _files(volume, _TOKEN_MOUNT, source)


def _authority(s3: S3Storage, volume: str) -> Access:
    """Return the mount of the S3 store's CA, with AWS_CA_BUNDLE set to it, if there is one."""
    if s3.ca_secret_ref is None:
        return Access()
    secret = {
        "secretName": s3.ca_secret_ref.name,
        "defaultMode": 0o440,
        "items": [{"key": s3.ca_secret_ref.key, "path": "ca.crt"}],
    }
    bundle = _variables(AWS_CA_BUNDLE=f"{_CA_MOUNT}/ca.crt")
    return bundle + _files(volume, _CA_MOUNT, {"secret": secret})


def _variables(**values: str | None) -> Access:
    """Return an ``Access`` with these environment variables, except empty ones."""
    return Access(tuple({"name": name, "value": text} for name, text in values.items() if text))


def _files(volume: str, path: str, source: dict[str, Any]) -> Access:
    """Return an ``Access`` that mounts the volume source ``source`` read-only at ``path``."""
    mount = {"name": volume, "mountPath": path, "readOnly": True}
    return Access(mounts=(mount,), volumes=({"name": volume, **source},))


def _joined(*parts: str) -> str:
    """Join path segments with "/". After the first, strip outer slashes and skip empty ones."""
    first, *rest = parts
    return "/".join([first, *(part.strip("/") for part in rest if part.strip("/"))])
