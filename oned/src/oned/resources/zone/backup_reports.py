"""Implements ``one.zone.reportbackup``, by which a backup scheduler reports its status."""

from contextlib import suppress
from datetime import UTC, datetime

from oned.model.access.permissions import Right
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error
from oned.model.calls.registry import Parameter, Registry, Type, boolean, integer
from oned.model.tables import attributes, backup_report
from oned.model.zones import Zone


def register(registry: Registry) -> None:
    registry.write(
        "one.zone.reportbackup",
        _report_backup,
        *(integer("id"), Parameter("deadline", Type.STRING), boolean("failed")),
        when_disabled=True,
        rights=("ADMIN ZONE",),
        summary="Say when the zone's next backup is overdue (RFC 3339, or empty for never), and"
        " whether the last one failed (not in OpenNebula)",
    )


def _report_backup(call: Call, oid: int, deadline: str, failed: bool) -> int:
    """Store when the next backup is overdue and whether the last failed. Return the zone's ID."""
    if oid != call.zone_id:
        raise action_error("Backups have to be reported through the target zone endpoints")
    call.load_authorized(Zone, oid, Right.ADMIN)
    report = backup_report.BackupReport(_parse_deadline(deadline) if deadline else 0, failed)
    with Draft(call) as draft:
        draft.put(attributes.ROWS, backup_report.attribute(call.reader, report))
    return oid


def _parse_deadline(text: str) -> int:
    """Convert an RFC 3339 time with a UTC offset to Unix time, or raise ``Failure``."""
    with suppress(ValueError, OverflowError):
        moment = datetime.fromisoformat(text).replace(microsecond=0)
        if moment.tzinfo is not None and moment.timestamp() >= 1:
            return int(moment.astimezone(UTC).timestamp())
    raise action_error("The deadline must be empty, or a time such as 2030-01-31T02:00:00Z")
