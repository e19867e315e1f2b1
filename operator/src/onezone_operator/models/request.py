"""The base of OneZoneBackup and OneZoneTask: a one-time request for one zone.

A request starts and finishes once. Its condition Succeeded is Unknown until it has finished.
"""

from typing import Annotated

from pydantic import Field

from onezone_operator.models.base import Model, Moment, Text, map_list
from onezone_operator.models.onezone import Metadata
from onezone_operator.models.status import Condition

SUCCEEDED = "Succeeded"
"""The result: Unknown until the request has finished, then True or False."""


class RequestMetadata(Metadata):
    """Adds the creation time, by which requests are ordered."""

    creation_timestamp: str = ""


class ZoneReference(Model):
    """A OneZone in the same namespace."""

    name: Annotated[str, Field(min_length=1, max_length=253)]
    """Name of the OneZone."""


class RequestSpec(Model):
    """What to do."""

    zone_ref: ZoneReference
    """The zone."""


class RequestStatus(Model):
    """Progress and result."""

    observed_generation: int = 0
    """Generation of the spec that this describes."""
    started_at: Moment | None = None
    """When it was started."""
    completed_at: Moment | None = None
    """When it finished."""
    message: Text = ""
    """What it waits for, or the result."""
    conditions: Annotated[list[Condition], Field(json_schema_extra=map_list("type"))] = Field(
        default_factory=list
    )
    """Succeeded, which is Unknown until the request has finished; Reconciled, Reconciling and
    Stalled."""

    @property
    def outcome(self) -> Condition | None:
        """The condition Succeeded, None before it was first written."""
        return next((each for each in self.conditions if each.type == SUCCEEDED), None)


class Request(Model):
    """A one-time request for one zone."""

    metadata: RequestMetadata
    spec: RequestSpec
    status: RequestStatus = Field(default_factory=RequestStatus)

    @property
    def name(self) -> str:
        return self.metadata.name

    @property
    def uid(self) -> str:
        return self.metadata.uid

    @property
    def zone(self) -> str:
        """The name of the OneZone that the request is for."""
        return self.spec.zone_ref.name

    @property
    def is_started(self) -> bool:
        return self.status.started_at is not None

    @property
    def is_finished(self) -> bool:
        outcome = self.status.outcome
        return outcome is not None and outcome.status != "Unknown"

    @property
    def has_succeeded(self) -> bool:
        outcome = self.status.outcome
        return outcome is not None and outcome.status == "True"

    @property
    def order(self) -> tuple[str, str]:
        """The sort key: by age, and by name within one second."""
        return self.metadata.creation_timestamp, self.name
