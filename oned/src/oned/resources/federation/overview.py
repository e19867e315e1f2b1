"""The member zones with their roles and lag, for the API and the console."""

from collections.abc import Mapping
from typing import Any, NamedTuple

from oned.model.federation.membership import Role


class ZoneLag(NamedTuple):
    """A member zone. Only the master's leader and the member's own have its lag and contact.

    Attributes:
        lag: the number of the master's changes that it lacks.
        contact: seconds since its last contact with the master.
    """

    id: int
    role: Role
    lag: int | None
    contact: int | None


def zones(report: Mapping[str, Any]) -> list[ZoneLag]:
    """Return each member zone's ID, role, lag and seconds since its last contact, sorted by ID.

    ``report`` is the section ``federation`` of a server's ``/status``. Values that it lacks are
    None.
    """
    known = {zone["zone_id"]: zone for zone in (report, *report.get("slaves", ()))}
    members = []
    for zone_id in sorted(report["members"]):
        progress = known.get(zone_id, {})
        role = Role.MASTER if zone_id == report["master_id"] else Role.SLAVE
        seconds = progress.get("contact_seconds_ago")
        members.append(
            ZoneLag(zone_id, role, progress.get("lag"), None if seconds is None else int(seconds))
        )
    return members
