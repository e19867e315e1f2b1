"""The OneZoneTask resource: one operation on a zone, and its result.

The CRD is generated from these classes, as in ``models.onezone``.
"""

from typing import Annotated, Literal

from pydantic import ConfigDict, Field

from onezone_operator.models.base import (
    ATOMIC,
    Model,
    Name,
    SecretReference,
    Text,
    rules,
    unchanged,
)
from onezone_operator.models.recovery import HistoryName, RecoveryTarget
from onezone_operator.models.request import Request, RequestSpec, RequestStatus

ImpairmentName = Literal[
    "address", "api_port", "database", "no_hosts", "hosts", "clock", "peers", "cpu", "disk_speed",
    "disk_space", "key", "hook_script", "settings", "cleartext", "descriptors", "all",
]  # fmt: skip
"""What ``one.zone.transferleader`` accepts in ``despite``. Only stored tasks have "cleartext"."""


class BackupReference(Model):
    """A OneZoneBackup in the task's namespace."""

    name: Annotated[str, Field(min_length=1, max_length=253)]
    """Name of the OneZoneBackup."""


class OneZoneTaskSpec(RequestSpec):
    """What to do. Only confirm can be changed later."""

    model_config = ConfigDict(
        json_schema_extra=rules(
            *unchanged(
                "delete the task and make another",
                "zoneRef",
                "type",
                "server",
                "despite",
                "keepVolume",
                "backupRef",
                "location",
                "archive",
                "rollBackAccounts",
                "recoveryKeySecretRef",
                "ttlSecondsAfterFinished",
            ),
            ("self.confirm || !oldSelf.confirm", "confirm cannot be taken back: delete the task"),
            (
                "self.type != 'ReplaceServer' || has(self.server)",
                "type ReplaceServer needs server: the name of the server to replace",
            ),
            (
                (
                    "self.type != 'Restore'"
                    " || [has(self.backupRef), has(self.location), has(self.archive)]"
                    ".exists_one(it, it)"
                ),
                "type Restore needs one of backupRef and location, or archive",
            ),
            (
                "!has(self.despite) || (self.type == 'HandOver' && has(self.server))",
                "despite belongs to type HandOver, and needs server: the one that is to lead",
            ),
            (
                "self.type == 'ReplaceServer' || !has(self.keepVolume)",
                "keepVolume belongs to type ReplaceServer",
            ),
            ("self.type == 'Restore' || !has(self.archive)", "archive belongs to type Restore"),
            (
                "self.type == 'Restore' || !has(self.recoveryKeySecretRef)",
                "recoveryKeySecretRef belongs to type Restore",
            ),
            (
                "self.type == 'Restore' || !has(self.rollBackAccounts)",
                "rollBackAccounts belongs to type Restore",
            ),
            (
                "self.type == 'Restore' || (!has(self.location) && !has(self.backupRef))",
                "backupRef and location belong to type Restore",
            ),
        )
    )

    type: Literal["HandOver", "ReplaceServer", "RecoverQuorum", "Restore", "ReleaseLeader"]
    """HandOver: transfer leadership. ReleaseLeader: no longer keep a leader despite its
    impairments. ReplaceServer: give a server a new, empty volume. RecoverQuorum: rebuild a zone
    that lost most of its servers from one that is left. Restore: replace the zone's content with a
    backup, or with a point in its archive. The last two show in status.preview what they would do,
    and wait for confirm."""

    server: Annotated[str, Field(min_length=1, max_length=63)] | None = None
    """Name of a server. HandOver: the new leader; the best server when absent. ReplaceServer: the
    server to replace. RecoverQuorum: the server to rebuild from; the one with the most recent log
    when absent. Restore: the server to restore on first; the first server when absent."""

    despite: (
        Annotated[
            list[ImpairmentName], Field(min_length=1, max_length=16, json_schema_extra=ATOMIC)
        ]
        | None
    ) = None
    """HandOver: the impairments despite which server is to lead. The zone keeps it until a task
    ReleaseLeader, or a switchover to another server. Without this, an impaired server hands
    over again if another is fitter."""

    keep_volume: bool | None = None
    """ReplaceServer: keep the old PersistentVolume, whatever its reclaim policy."""

    backup_ref: BackupReference | None = None
    """Restore: the backup."""

    location: (
        Annotated[str, Field(min_length=8, max_length=1024, pattern="^(file:///|s3://).+$")] | None
    ) = None
    """Restore: URL of the backup's file, file:///… or s3://…."""

    archive: RecoveryTarget | None = None
    """Restore: a point in time, in the zone's spec.archive."""

    recovery_key_secret_ref: SecretReference | None = None
    """Restore: Secret with the key recovery_key, for a sealed backup or an encrypted archive. The
    zone keeps its spec and its Secrets."""

    roll_back_accounts: bool | None = None
    """Restore, of a federation's master: do not take the newer accounts of the slaves. Wait for
    "onezone federation resume --roll-back", which gives all zones those of the backup."""

    confirm: bool = False
    """Carry out what status.preview shows. Without it RecoverQuorum and Restore change nothing."""

    ttl_seconds_after_finished: Annotated[int, Field(ge=0, le=31_536_000)] | None = None
    """Seconds after which a finished task is deleted; it is kept when absent."""


class OneZoneTaskStatus(RequestStatus):
    """Progress and result."""

    preview: Annotated[
        list[Text], Field(max_length=16, json_schema_extra={"x-kubernetes-list-type": "atomic"})
    ] = Field(default_factory=list)
    """What will be done, and what may be lost."""
    server: Name | None = None
    """The server that it was started for."""
    server_id: int | None = None
    """ReplaceServer: the id that the server had in the zone."""
    volume_uid: Annotated[Name | None, Field(alias="volumeUID")] = None
    """ReplaceServer: uid of the PVC that the server had. Restore: that of its empty PVC, which is
    replaced by one beside the backup."""
    kept_volume: Name | None = None
    """ReplaceServer: the PersistentVolume that was kept."""
    former_leader: Name | None = None
    """HandOver: the leader when it was started."""
    former_term: int | None = None
    """HandOver: the term when it was started."""
    location: Annotated[str, Field(max_length=1024)] | None = None
    """Restore: the backup that it was started with."""
    history: HistoryName | None = None
    """Restore: the history in the archive that it was started with."""


class OneZoneTask(Request):
    """One operation on a zone, such as a transfer of leadership or the restore of a backup."""

    spec: OneZoneTaskSpec
    status: OneZoneTaskStatus = Field(default_factory=OneZoneTaskStatus)

    @property
    def shows_first(self) -> bool:
        """Whether the task shows a preview and waits for spec.confirm, as RecoverQuorum and
        Restore do.
        """
        return self.spec.type in {"RecoverQuorum", "Restore"}
