"""The servers' database and volumes: parts of a OneZone's spec."""

from typing import Annotated, Literal, Self

from pydantic import ConfigDict, Field, model_validator

from onezone_operator.models.base import (
    Model,
    Name,
    rules,
)
from onezone_operator.models.mysql import MySqlCopy
from onezone_operator.models.quantity import Quantity

_Days = Annotated[int, Field(ge=0, le=36500)]
_BOTH_OR_NEITHER = "database.mysql and database.backend: mysql need each other"


class Database(Model):
    """Where the zone's tables and log are kept."""

    model_config = ConfigDict(
        json_schema_extra=rules(
            ("(has(self.backend) && self.backend == 'mysql') == has(self.mysql)", _BOTH_OR_NEITHER)
        )
    )

    backend: Literal["sqlite", "mysql"] = "sqlite"
    """Kind of database. sqlite: embedded, one file on the server's own volume. mysql: that file,
    and a copy of its tables in MySQL or MariaDB."""

    mysql: MySqlCopy | None = None
    """Where the copy is kept. A change restarts the servers one by one."""

    @model_validator(mode="after")
    def _check_backend(self) -> Self:
        """Raise ``ValueError`` unless ``mysql`` is set exactly when the backend is "mysql"."""
        if (self.backend == "mysql") != (self.mysql is not None):
            raise ValueError(_BOTH_OR_NEITHER)
        return self


class DataRetention(Model):
    """Days after which the leader deletes old data. 0 keeps it for ever."""

    done_vm_days: _Days = 0
    """Terminated VMs."""

    history_days: _Days = 0
    """History records of VMs."""

    accounting_days: _Days = 0
    """Accounting and showback records."""


class Audit(Model):
    """The record of who did what, in the pods' logs and for `onezone audit`."""

    enabled: bool = True
    """Whether calls are recorded."""

    days: _Days = 365
    """How long the database keeps a record. 0 sets no limit."""

    size_mb: Annotated[int, Field(ge=1, le=4096)] = 128
    """Size of all records. Beyond it, those who have the most lose their oldest."""


class RetentionPolicy(Model):
    """What happens to a volume that no server needs any more."""

    when_deleted: Literal["Retain", "Delete"] = "Retain"
    """When the OneZone is deleted. Retain also keeps the zone's CA, keys and login, and a new
    OneZone with the same name uses them again. With Delete, the deletion waits for the operator.
    Backups stay in either case."""

    when_scaled: Literal["Retain", "Delete"] = "Retain"
    """When a server is removed because replicas was reduced."""


class Storage(Model):
    """The volume of each server."""

    size: Quantity = "10Gi"
    """Size of the volume. A larger size expands the volumes of running servers, one at a time; a
    smaller one is refused."""

    storage_class_name: Name | None = None
    """StorageClass of the volume; the cluster's default when absent. When it changes, servers keep
    their volumes until they are replaced (OneZoneTask ReplaceServer)."""

    persistent_volume_claim_retention_policy: RetentionPolicy = Field(
        default_factory=RetentionPolicy
    )
    """Whether volumes outlive their servers."""
