"""Stores how far a restored database reaches, to recognize VM records that are newer.

A VM record's stamp has the Raft index and the history at which it was written. A history is written
as a dotted ID.
"""

from collections.abc import Mapping

from msgspec import Struct

from oned.agent.protocol.records import Stamp
from oned.model import comparison
from oned.model.calls.draft import Draft
from oned.model.calls.json_rows import JsonRows
from oned.model.tables import counters, levels, zone_history
from oned.model.tables.entry import Reader
from oned.resources.vms.lifecycle.store import OPERATIONS
from oned.resources.vms.model import Vm


class Baseline(Struct, frozen=True):
    """What the database knew when its history began.

    Attributes:
        serial: counts the restores of this database.
        floor: the point of its first restore. It knows all records up to this one.
        known: the last entry that it has, or has read as later data, by ``short_name``.
        last_vm: the last ID that it had given to a VM, like ``last_operation``.
        has_records: its VMs had records on their hosts. Not so in every backup.
    """

    serial: int
    floor: Stamp | None
    known: dict[str, int]
    last_vm: int
    last_operation: int
    has_records: bool = True

    def knows(self, stamp: Stamp, own_history: str) -> bool:
        """Return True if the database already reflects a record with this stamp."""
        if (index := self.known.get(short_name(stamp.history))) is not None:
            return stamp.applied <= index
        if stamp.history == own_history or self.floor is None:
            return stamp.history == own_history
        # An ancestor that is not in ``known`` has ended with a move, which loses nothing.
        return stamp <= self.floor or zone_history.is_older(stamp.history, than=own_history)


ROW = JsonRows(comparison.BASELINE, Baseline)


def short_name(history: str) -> str:
    """Return the part of a history after its last dot. Archives name a history by that part."""
    return history.rpartition(".")[2]


def stamp_of(reader: Reader, applied: int) -> Stamp:
    """Return the stamp of a database's history at the Raft index ``applied``."""
    return Stamp(zone_history.began(reader), zone_history.read(reader), applied)


def begin(draft: Draft, point: Stamp | None, known: Mapping[str, int]) -> Baseline:
    """Store and return the baseline of a restore to ``point``, merged with any earlier baseline.

    ``known`` has the last known Raft index of each history. Records that earlier restores lost
    still count as newer.
    """
    reader = draft.call.reader
    former = ROW.get(reader) or Baseline(0, point, {}, -1, -1)
    indexes = {name: max(index, former.known.get(name, 0)) for name, index in known.items()}
    last_vm = former.last_vm if comparison.sources(reader) else None
    has_records = levels.of(reader) >= levels.FLOOR  # unsure of a backup that is not converted
    new = Baseline(
        former.serial + 1,
        former.floor,
        former.known | indexes,
        counters.last_oid(reader, Vm.KIND.table) if last_vm is None else last_vm,
        counters.last_oid(reader, OPERATIONS.name),
        has_records and (former.has_records or last_vm is None),
    )
    ROW.put(draft, "", new)
    return new
