"""The member zones with their roles and lag, for the API and the console."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from oned.model.federation.membership import Role


class ZoneLag(NamedTuple):
    """A member. Only the master's leader, and a slave's own, know the last two.

    Attributes:
        lag: the master's changes that it lacks.
        contact: seconds since its last contact with the master.
    """

    id: int
    role: Role
    lag: int | None
    contact: int | None


def zones(report: Mapping[str, Any]) -> list[ZoneLag]:
    """List the members from a server's section ``federation`` of ``/status``."""
    known = {each["zone_id"]: each for each in (report, *report.get("slaves", ()))}
    found = []
    for zone_id in sorted(report["members"]):
        told = known.get(zone_id, {})
        role = Role.MASTER if zone_id == report["master_id"] else Role.SLAVE
        seconds = told.get("contact_seconds_ago")
        found.append(
            ZoneLag(zone_id, role, told.get("lag"), None if seconds is None else int(seconds))
        )
    return found
