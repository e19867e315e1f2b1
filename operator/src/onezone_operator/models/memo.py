"""The memo: an annotation with the part of a resource's status that cannot be observed again.

Backup tools bring a resource back with its annotations, but with a new UID and without its status.
Anyone who may edit a resource may edit its memo, so each reader checks what it takes from one.
"""

from typing import Any, Final

from pydantic import Field, ValidationError

from onezone_operator.models.base import Model
from onezone_operator.models.metadata import Metadata
from onezone_operator.naming import MEMO_ANNOTATION

RESTORED_LABEL: Final = "velero.io/restore-name"
"""Set by Velero. It reveals a restored resource that was saved before it had a memo."""

NOT_SAVED_LABELS: Final = {"velero.io/exclude-from-backup": "true"}
"""For Jobs and their pods, which would run again as soon as they are restored."""


class Memo(Model):
    """The content of the annotation."""

    name: str
    """The resource's name. A manifest that is copied under another name is a new resource."""
    uid: str
    """The resource's UID when the memo was written."""
    origin: str = ""
    """The resource's first UID, if that is another one."""
    status: dict[str, Any] = Field(default_factory=dict)
    proof: str = ""
    """For a fixture: a digest of the status, with the zone's key."""

    def annotations(self) -> dict[str, str]:
        """Return the annotation that stores this memo as JSON."""
        return {MEMO_ANNOTATION: self.model_dump_json(exclude_defaults=True)}


def read_memo(metadata: Metadata) -> Memo | None:
    """Parse the resource's memo. Return None if it has none, or the memo names another resource.

    For an unparsable memo, return an empty one without a UID, so that the resource counts as
    restored.
    """
    if (text := metadata.annotations.get(MEMO_ANNOTATION)) is None:
        return None
    try:
        memo = Memo.model_validate_json(text)
    except ValidationError:
        return Memo(name=metadata.name, uid="")
    return memo if memo.name == metadata.name else None


def build_memo(metadata: Metadata, status: dict[str, Any], *, origin: str) -> Memo:
    """Build a memo of ``status`` for the resource's current UID. ``origin`` is its first UID."""
    origin = "" if origin == metadata.uid else origin
    return Memo(name=metadata.name, uid=metadata.uid, origin=origin, status=status)


def has_returned(metadata: Metadata) -> bool:
    """Return True if the resource was restored from a backup, and has had no new memo since."""
    if MEMO_ANNOTATION not in metadata.annotations:
        return RESTORED_LABEL in metadata.labels
    memo = read_memo(metadata)
    return memo is not None and memo.uid != metadata.uid


def first_uid(metadata: Metadata) -> str:
    """Return the resource's UID from before any restore, or its current UID if it has no memo."""
    memo = read_memo(metadata)
    return (memo.origin or memo.uid if memo else "") or metadata.uid
