"""When running servers are replaced: a part of a OneZone's spec."""

from typing import Annotated, Literal

from pydantic import Field

from onezone_operator.models.base import (
    ATOMIC,
    Model,
)


class MaintenanceWindow(Model):
    """A time in which running servers may be replaced."""

    schedule: Annotated[str, Field(min_length=9, max_length=100)]
    """When it opens, as a cron expression of five fields: minute, hour, day of month, month, day of
    week. 0 2 * * SAT is every Saturday at two."""

    duration_minutes: Annotated[int, Field(ge=5, le=10080)] = 60
    """Minutes that it stays open. A replacement that has started is finished."""

    time_zone: Annotated[str, Field(min_length=1, max_length=64)] = "UTC"
    """Time zone of the schedule, such as Europe/Berlin."""


class UpdateStrategy(Model):
    """How and when running servers are changed. Repairs do not wait."""

    leader: Literal["Auto", "Manual"] = "Auto"
    """Auto: the leader transfers leadership and is replaced last. Manual: its replacement waits for
    approval by the annotation onezone.dev/approve-leader, or until another server leads."""

    maintenance_windows: Annotated[
        list[MaintenanceWindow], Field(max_length=16, json_schema_extra=ATOMIC)
    ] = Field(default_factory=list)
    """When changes of image, resources and configuration reach running servers; at any time when
    absent."""

    hold_level: bool | None = None
    """true: after an upgrade the zone keeps its level, so that its servers can be downgraded;
    features of the new level are not available.

    false: the level rises once all servers support the next one. Absent: the operator does not
    change the hold.
    """
