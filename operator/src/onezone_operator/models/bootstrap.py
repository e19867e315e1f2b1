"""What a new zone starts from: a part of a OneZone's spec, and an import's part of the status."""

from typing import Annotated, Literal

from pydantic import ConfigDict, Field

from onezone_operator.models.backups import BackupStorage, RestoreSource
from onezone_operator.models.base import ATOMIC, Model, SecretReference, rules

_SEGMENT = r"[A-Za-z0-9_~-][A-Za-z0-9._~-]*"

BOOTSTRAP_RULE = (
    (
        # A OneZone that waits because of an earlier one has not begun.
        "has(oldSelf.status.plan) && has(oldSelf.status.plan.waitingFor)"
        " && oldSelf.status.plan.waitingFor in ['BackupsKept', 'KeysKept', 'VolumesKept']"
        " || (has(self.spec.bootstrap)"
        " ? has(oldSelf.spec.bootstrap) && (self.spec.bootstrap == oldSelf.spec.bootstrap"
        " || has(self.spec.bootstrap.__import__) && has(oldSelf.spec.bootstrap.__import__))"
        " : !has(oldSelf.spec.bootstrap)"
        " || has(oldSelf.status.bootstrapped) && oldSelf.status.bootstrapped)"
    ),
    "bootstrap cannot be changed: it is how the zone began. Remove it once the zone has a database",
)
"""A validation rule of the whole OneZone, because it reads the status."""


class MySqlSource(Model):
    """OpenNebula's database on a MySQL or MariaDB server. It is only read."""

    host: Annotated[str, Field(max_length=253, pattern=r"^[A-Za-z0-9:][A-Za-z0-9.:-]*$")]
    """DNS name or IP address. The chart's allowed.databases must list host:port."""

    port: Annotated[int, Field(ge=1, le=65535)] = 3306
    """TCP port."""

    database: Annotated[str, Field(min_length=1, max_length=64)] = "opennebula"
    """Name of the database."""

    user: Annotated[str, Field(min_length=1, max_length=128)] = "oneadmin"
    """User with the SELECT privilege."""

    password_secret_ref: SecretReference
    """Secret with the key password."""

    ca_secret_ref: SecretReference | None = None
    """Secret with the key ca.crt. MySQL must have TLS and a certificate for host, from this CA or
    else from a public one."""

    insecure: bool = False
    """Accept any certificate, or clear text, unless caSecretRef is set."""

    @property
    def address(self) -> str:
        """``host:port``, as in a URL."""
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


class ImportSource(Model):
    """The database of an existing OpenNebula: a file in a storage, or a MySQL server."""

    model_config = ConfigDict(
        json_schema_extra=rules(
            ("has(self.file) != has(self.mysql)", "bootstrap.import needs one of file and mysql"),
            (
                "has(self.file) == has(self.storage)",
                "bootstrap.import.file and bootstrap.import.storage need each other",
            ),
        )
    )

    storage: BackupStorage | None = None
    """The PVC or S3 bucket that holds the file. It is only read."""

    file: Annotated[str, Field(max_length=512, pattern=f"^{_SEGMENT}(/{_SEGMENT})*$")] | None = None
    """An SQLite file or an SQL dump, relative to the storage's path or prefix."""

    mysql: MySqlSource | None = None
    """A running database server."""

    one_key_secret_ref: SecretReference
    """Secret with the key one_key: OpenNebula's /var/lib/one/.one/one_key. It becomes the zone's
    key."""

    oned_conf_secret_ref: SecretReference | None = None
    """Secret with the key oned.conf: OpenNebula's /etc/one/oned.conf. The dry run reports on its
    settings; copy those that you need to spec.config."""

    keep_unsupported: bool = False
    """Keep unsupported objects read-only, instead of refusing the import."""


class Bootstrap(Model):
    """What a new zone starts from. It has no effect once the zone has a database."""

    model_config = ConfigDict(
        json_schema_extra=rules(
            (
                "!has(self.restore) || !has(self.__import__)",
                "bootstrap takes only one of restore and import",
            )
        )
    )

    restore: RestoreSource | None = None
    """The backup to start from."""

    import_: Annotated[ImportSource | None, Field(alias="import")] = None
    """The OpenNebula to start from. The operator stops after a dry run, with the result in
    status.import, until the annotation onezone.dev/approve-import has its digest. A change of
    these fields repeats the dry run."""


class ImportFinding(Model):
    """Something that cannot be imported as it is."""

    severity: str
    """error always blocks the import, unsupported blocks it without keepUnsupported, and note never
    does.
    """
    object: str
    """The object or setting."""
    problem: str
    """What is wrong."""
    action: str = ""
    """What to do about it."""


class ObjectCount(Model):
    """How many objects of one kind the source has."""

    kind: str
    """The kind, such as VM."""
    count: int
    """Number of objects."""


class ImportStatus(Model):
    """The progress of spec.bootstrap.import, and the result of its dry run."""

    phase: Literal["Checking", "Failed", "Refused", "AwaitingApproval", "Importing", "Imported"]
    """Checking while the dry run runs; Failed if it could not read the source; Refused if findings
    prevent the import. After Imported, see the condition Activated."""
    job: str | None = None
    """The dry run's Job. Its log has all findings; delete it to repeat the dry run."""
    digest: str | None = None
    """Identifies the source's content and the result: the value of onezone.dev/approve-import."""
    version: str | None = None
    """OpenNebula's version."""
    objects: Annotated[list[ObjectCount], Field(json_schema_extra=ATOMIC)] = Field(
        default_factory=list
    )
    """What the source holds."""
    findings: Annotated[list[ImportFinding], Field(json_schema_extra=ATOMIC)] = Field(
        default_factory=list
    )
    """The most severe findings."""
    omitted: int = 0
    """Findings that are only in the Job's log."""
