"""The record of a zone's profile, in its status, its memo and its sealed backups."""

from typing import Annotated, Literal

from pydantic import Field

from onezone_operator.models.base import ATOMIC, Model

ProfileName = Literal["Production"]
KeyState = Literal["InCluster", "Taken", "Missing"]
Switch = Literal["protectCredentials", "tls.enabled"]
"""The fields that the profile turns on, and that the API server fills in with false."""


class ProfileStatus(Model):
    """The profile in force, which stays when spec.profile is removed."""

    name: ProfileName
    """Name of the profile."""

    turned_off: Annotated[list[Switch], Field(json_schema_extra=ATOMIC)] = Field(
        default_factory=list
    )
    """Fields that an applied manifest sets to false, which wins over the profile."""

    recovery_key: KeyState | None = None
    """InCluster until 'kubectl onezone take-key' has run, then Taken. Missing if the Secret with
    the sealing key was deleted. Absent while the profile has no key."""
