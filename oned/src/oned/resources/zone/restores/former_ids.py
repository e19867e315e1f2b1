"""Stores which IDs were assigned before a restored point.

Those IDs mean the same on both sides of that point.
"""

from oned.model import comparison
from oned.model.calls.draft import Draft
from oned.model.calls.json_rows import JsonRows
from oned.model.pools.objects import MODELS
from oned.model.tables import counters, zone_history
from oned.model.tables.entry import Reader
from oned.resources.datastores import Datastore
from oned.resources.vms.records.model import Reference
from oned.resources.zone.restores.baseline import short_name

_LAST_IDS = JsonRows(f"{comparison.PREFIX}LAST_IDS_", dict[str, int])


def remember(draft: Draft) -> None:
    """Store the last assigned ID of each pool, under the history that is being restored.

    Pools that a federation shares are left out, because their objects may be renumbered.
    """
    reader = draft.call.reader
    tables = sorted(model.KIND.table for model in MODELS.values() if not model.KIND.shared)
    last_ids = {table: counters.last_oid(reader, table) for table in tables}
    _LAST_IDS.put(draft, short_name(zone_history.read(reader)), last_ids)


def keep_for_datastore(draft: Draft, recorded: Reference) -> None:
    """If the database lacks a datastore, store its former ID for when it is created again."""
    current = draft.call.peek(Datastore, recorded.oid)
    if current is None or current.name != recorded.name:
        comparison.LOST_DATASTORES.put(draft, comparison.host_key(recorded.name), recorded.oid)


def common_with(reader: Reader, history: str) -> dict[str, int]:
    """Return, by table, the highest ID that means the same object here and in ``history``.

    These are the last IDs assigned before the point at which ``history`` was restored. The result
    is empty if none were stored for it.
    """
    return _LAST_IDS.get(reader, short_name(history)) or {}
