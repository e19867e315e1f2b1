"""spec.profile, and its record in a zone's status, its memo and its sealed backups."""

from typing import Final, Literal

from pydantic import ValidationError

from onezone_operator.models.base import Model
from onezone_operator.models.memo import read_memo
from onezone_operator.models.metadata import Metadata
from onezone_operator.models.storage import DataRetention

RETENTION: Final = DataRetention(done_vm_days=90, history_days=365, accounting_days=730)

ProfileName = Literal["Production"]
KeyState = Literal["InCluster", "Taken", "Missing"]


class ProfileStatus(Model):
    """The profile in force, which stays when spec.profile is removed."""

    name: ProfileName
    """Name of the profile."""

    recovery_key: KeyState | None = None
    """No longer written: see status.recoveryKey."""


def recall(metadata: Metadata) -> ProfileStatus | None:
    """Return the profile in the memo of a OneZone that was restored without its status, if any."""
    saved = memo.status.get("profile") if (memo := read_memo(metadata)) else None
    try:
        return None if saved is None else ProfileStatus.model_validate(saved)
    except ValidationError:
        return None
