"""Storage, schedule and retention of backups, shared by OneZone and OneZoneBackup."""

from typing import Annotated

from pydantic import ConfigDict, Field

from onezone_operator.models.base import ATOMIC, Model, SecretReference, rules
from onezone_operator.models.recovery import ArchiveSource

_PATH = "^[A-Za-z0-9._~/-]*$"
_ROLE = "^arn:[A-Za-z0-9:+=,.@_/-]+$"
_SERVICE = r"^https?://([A-Za-z0-9.-]+|\[[0-9a-fA-F:]+\])(:[0-9]{1,5})?(/[A-Za-z0-9._~/-]*)?$"
_FieldPath = Annotated[str, Field(max_length=128, pattern=r"^[A-Za-z]+(\.[A-Za-z0-9_-]+)*$")]


class NameReference(Model):
    """An object of the same namespace."""

    name: Annotated[str, Field(min_length=1, max_length=253)]
    """Name of the object."""


class KeyReference(Model):
    """A key of a Secret in the same namespace."""

    name: Annotated[str, Field(min_length=1, max_length=253)]
    """Name of the Secret."""

    key: Annotated[str, Field(min_length=1, max_length=253)] = "ca.crt"
    """Key in the Secret."""


class VolumeStorage(Model):
    """A PersistentVolumeClaim (PVC) that stores backups as files."""

    claim_name: Annotated[str, Field(min_length=1, max_length=253)]
    """Name of the PVC. The operator creates only the default one, and deletes none."""

    path: Annotated[str, Field(max_length=256, pattern=_PATH)] = ""
    """Folder in the PVC; each zone gets a subfolder."""


class WebIdentity(Model):
    """Temporary keys from a token service (STS), for a token of the zone's ServiceAccount."""

    role_arn: Annotated[str, Field(max_length=2048, pattern=_ROLE)] | None = None
    """The role to assume. The chart's allowed.roles must list it. Absent: a webhook injects the
    token, AWS_ROLE_ARN and AWS_WEB_IDENTITY_TOKEN_FILE, as on EKS."""

    audience: Annotated[str, Field(min_length=1, max_length=253)] = "sts.amazonaws.com"
    """Audience of the token for roleArn. The chart's allowed.tokenAudiences must list it."""

    sts_endpoint: Annotated[str, Field(max_length=512, pattern=_SERVICE)] | None = None
    """URL of the token service. Absent: the store's endpoint, or else Amazon's service in the
    bucket's region. The chart's allowed.tokenServices must list it."""


class S3Storage(Model):
    """A bucket of S3, or of an S3-compatible store."""

    model_config = ConfigDict(
        json_schema_extra=rules(
            (
                "has(self.credentialsSecretRef) != has(self.webIdentity)",
                "s3 needs one of credentialsSecretRef and webIdentity",
            ),
        )
    )

    bucket: Annotated[str, Field(min_length=3, max_length=63, pattern="^[a-z0-9.-]+$")]
    """Name of the bucket, which must exist."""

    prefix: Annotated[str, Field(max_length=256, pattern=_PATH)] = ""
    """Prefix of the object names; each zone gets a subfolder."""

    endpoint: Annotated[str, Field(max_length=512, pattern="^https?://.+$")] | None = None
    """URL of the store; Amazon's when absent."""

    region: Annotated[str, Field(max_length=63)] | None = None
    """Region of the bucket."""

    credentials_secret_ref: NameReference | None = None
    """Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY."""

    web_identity: WebIdentity | None = None
    """Use the ServiceAccount's identity instead of keys."""

    ca_secret_ref: KeyReference | None = None
    """CA certificate of the store and its token service; the CAs of the image when absent."""

    @property
    def token_service(self) -> str | None:
        """The URL of the token service (STS); None if it is Amazon's, or without webIdentity."""
        return (self.web_identity.sts_endpoint or self.endpoint) if self.web_identity else None


class BackupStorage(Model):
    """Where backups are stored: one of volume and s3."""

    model_config = ConfigDict(
        json_schema_extra=rules(
            ("has(self.volume) != has(self.s3)", "storage needs one of volume and s3"),
        )
    )

    volume: VolumeStorage | None = None
    """PersistentVolumeClaim (PVC) to store backups in."""

    s3: S3Storage | None = None
    """S3 bucket to store backups in."""


class Retention(Model):
    """How many scheduled backups are kept.

    A backup that no rule keeps is deleted. Days and weeks without a backup do not count, so nothing
    is deleted when backups stop. The newest successful backup is always kept.
    """

    last: Annotated[int, Field(ge=1, le=1000)] = 7
    """Number of most recent backups to keep."""

    daily: Annotated[int, Field(ge=0, le=366)] = 0
    """Number of days for which the newest backup is kept."""

    weekly: Annotated[int, Field(ge=0, le=520)] = 0
    """Number of weeks for which the newest backup is kept."""


class BackupSchedule(Model):
    """Scheduled backups, and where all backups of the zone are stored by default."""

    schedule: Annotated[str, Field(max_length=100, pattern=r"^\s*(\S+\s+){4}\S+\s*$")] | None = None
    """When backups are taken, as a cron expression of five fields.

    If scheduled times were missed, or the zone has no scheduled backup yet, one is taken at once.
    Absent: at 02:00. Set suspend for only the OneZoneBackups that you create.
    """

    time_zone: Annotated[str, Field(min_length=1, max_length=64)] = "UTC"
    """Time zone of the schedule, such as Europe/Madrid."""

    storage: BackupStorage | None = None
    """Where backups are stored. Absent: in the PVC onezone-<zone>-backups."""

    retention: Retention = Field(default_factory=Retention)
    """Which scheduled backups are kept."""

    verify: bool = True
    """Verify each backup by starting a server on it."""

    suspend: bool = False
    """Suspend scheduled backups, and the deletion of old ones."""


class RestoreSource(Model):
    """What a new zone starts from: a OneZoneBackup, or a location or an archive in a storage."""

    model_config = ConfigDict(
        json_schema_extra=rules(
            (
                "[has(self.backupRef), has(self.location), has(self.archive)].exists_one(it, it)",
                "bootstrap.restore needs one of backupRef and location, or archive",
            ),
            (
                "!has(self.archive) || has(self.storage)",
                "bootstrap.restore.archive needs bootstrap.restore.storage",
            ),
            (
                "!has(self.location) || has(self.storage)",
                "bootstrap.restore.location needs bootstrap.restore.storage",
            ),
            (
                "!has(self.ignore) || has(self.recoveryKeySecretRef) && !has(self.archive)",
                "bootstrap.restore.ignore needs a sealed backup and its recoveryKeySecretRef",
            ),
        )
    )

    backup_ref: NameReference | None = None
    """A successful OneZoneBackup in the same namespace, of this zone or of another."""

    location: (
        Annotated[str, Field(max_length=1024, pattern=r"^(file:///backups/|s3://).+\.bck$")] | None
    ) = None
    """URL of the file: file:///backups/… in the PVC, or s3://bucket/…. A OneZoneBackup has it in
    status.location."""

    archive: ArchiveSource | None = None
    """A point in time, in the archive of a zone's log."""

    storage: BackupStorage | None = None
    """Storage of the location or the archive; not needed with backupRef."""

    inactive: bool = False
    """Leave the hosts alone even if the original zone is gone, as a copy for inspection should.
    The condition Activated has the command that activates the zone."""

    roll_back_accounts: bool = False
    """For a federation's master: do not take the newer accounts of the slaves. Wait for "onezone
    federation resume --roll-back", which gives all zones those of the backup."""

    recovery_key_secret_ref: SecretReference | None = None
    """Secret with the key recovery_key, unless the backup's zone still has it in this namespace.
    From a sealed backup, the operator fills in the fields that this spec does not state, and
    creates the missing Secrets and ConfigMaps. Delete the Secret once the zone is ready."""

    ignore: Annotated[list[_FieldPath], Field(max_length=32, json_schema_extra=ATOMIC)] | None = (
        None
    )
    """Fields of the sealed backup's spec to leave out, such as ldap or storage.storageClassName."""
