"""Tells from its tables whether a zone is closed."""

from oned.model import standby
from oned.model.calls.data_migrations import PROGRESS, Progress
from oned.model.tables import counters, levels
from oned.model.tables.entry import Reader
from oned.model.tables.levels import FLOOR

MIGRATIONS = (
    # Whatever loads a VM's operation needs its placement, so that comes first.
    "vm-placements",
    *("group-references", "cluster-references", "image-references", "datastore-references"),
    *("user-usage", "group-usage", "leases"),
    *("user-secrets", "group-secrets", "document-secrets", "zone-secrets"),
    *("vm-accounting", "vm-short-forms", "vm-devices", "vm-uuids", "vm-leases"),
    *("provider-tokens", "image-error-codes"),
)
"""The data migrations that keep a zone closed, in the order in which they run.

Those that encrypt credentials are not among them: a zone that serves starts them too.
"""

DECISIONS = frozenset({"convert_batch", "open_check", "note_slice", "note_hosts"})
"""The leader's decisions that a closed zone stores: its batches, and the evidence of a revert."""

_OF_SERVERS = ("one.zone.raftstatus", "one.zone.restartserver", "one.zone.transferleader")
_OF_STANDBY = ("one.zone.", "one.zonepool.", "one.system.")


def admits(method: str, *, is_read_only: bool) -> bool:
    """Return True if a closed zone takes a client's call of ``method``.

    Its servers can be restarted in turn. A read-only zone cannot convert itself, so it takes all
    calls about the zone, which include its promotion.
    """
    return method in _OF_SERVERS or (is_read_only and method.startswith(_OF_STANDBY))


def unfinished(reader: Reader) -> list[Progress]:
    """Return the progress of the conversion's unfinished data migrations, in their order."""
    stored = {progress.name: progress for progress in PROGRESS.find(reader)}
    return [stored[name] for name in MIGRATIONS if name in stored]


def is_closed(reader: Reader) -> bool:
    """Return True if the database has a zone that is not converted to the floor yet."""
    if levels.of(reader) < FLOOR:
        return counters.last_oid(reader, "user_pool") >= 0  # an empty database has no level either
    return bool(unfinished(reader))


def reason(reader: Reader, obstacle: str = "") -> str:
    """Say how far a closed zone's conversion is, and what ``obstacle`` holds it up, if any."""
    level = levels.of(reader)
    if level < FLOOR:
        stage = f"it has level {level}"
    else:
        left = unfinished(reader)
        stage = f"data migrations left: {len(left)}"
        if left:
            stage += f", and {left[0].name} has done {left[0].done} of {left[0].total} rows"
    if not obstacle and standby.is_read_only(reader):
        obstacle = (
            "It is read-only. A standby is converted with its primary: upgrade that, or run"
            " 'onezone promote'. After a handover, 'onezone activate' lets it be converted"
        )
    text = f"the zone is being converted to level {FLOOR} ({stage})"
    return f"{text}. {obstacle}" if obstacle else text
