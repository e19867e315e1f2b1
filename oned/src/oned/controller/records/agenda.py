"""Tracks which VMs need their record rewritten, and in which order.

VMs that have changed themselves are urgent. Others wait in a *record backlog*, which is written at
a limited rate.

A *delayed* VM becomes due after ``DELAY_SECONDS``. A VM *on hold* waits until a restored zone has
compared its database with its hosts.
"""

from collections import deque
from collections.abc import Callable, Iterable, Sequence
from itertools import islice, takewhile

from oned.model import comparison
from oned.model.accounts.users import User
from oned.model.tables import attributes, orders
from oned.model.tables.row_changes import Columns, RowChange
from oned.model.vm_states import State
from oned.resources.clusters import Cluster
from oned.resources.datastores import Datastore
from oned.resources.hosts.model import Host
from oned.resources.images import Image
from oned.resources.networks.model import Network
from oned.resources.secgroups.model import SecurityGroup
from oned.resources.vm_sets.backupjobs.model import BackupJob
from oned.resources.vm_sets.vrouters.model import VirtualRouter
from oned.resources.vmgroups.model import VmGroup
from oned.resources.vms.model import Vm
from oned.resources.vms.records.building import Key, reference_to
from oned.resources.vms.records.model import VmRecord
from oned.resources.vms.schedules.model import SCHEDULES

DELAY_SECONDS = 20.0
"""The delay before a failed write is retried, or a change during a VM's operation is written."""
RECENT_MAX = 4096
"""Changes of VMs that each server remembers. If it becomes the leader, their records come first."""

_VMS = Vm.KIND.table
_REFERENCED = {
    model.KIND.table: model.KIND
    for model in (
        *(User, Host, Cluster, Datastore, Image, Network),
        *(SecurityGroup, VmGroup, VirtualRouter, BackupJob),
    )
}
TABLES = frozenset({_VMS, SCHEDULES.name, orders.TABLE, attributes.TABLE, *_REFERENCED})

_CHANGING = frozenset(state.value for state in State if state.is_changing)
_WAITING = (State.PENDING.value, State.HOLD.value)


class Agenda:
    """The VMs whose records may be outdated. It is in memory only: each term begins with all VMs.

    Attributes:
        wake: called after rows have changed; None unless this server writes records.
    """

    def __init__(self, now: Callable[[], float]) -> None:
        self._now = now
        self._recent: deque[int] = deque(maxlen=RECENT_MAX)
        self.reset()

    def reset(self) -> None:
        """Clear all queues and the ``wake`` callback.

        Only the list of recently changed VMs is kept.
        """
        self.wake: Callable[[], None] | None = None
        # Dictionaries serve as ordered sets.
        self._urgent: dict[int, None] = {}
        self._backlog: dict[int, None] = {}
        self._held: dict[int, None] = {}
        self._delayed: dict[int, float] = {}
        self._uses: dict[int, tuple[Key, ...]] = {}
        self._changed_objects: set[Key] = set()

    def __bool__(self) -> bool:
        """Return True if any work is queued or delayed. VMs on hold do not count."""
        return bool(self._urgent or self._backlog or self._delayed or self._changed_objects)

    def follow(self, changes: Sequence[RowChange]) -> None:
        """Note the VMs in ``changes`` as recently changed, so that they come first if this server
        is elected.

        On the leader, also queue the VMs whose records the changes have outdated, and wake the
        record writer.
        """
        for change in changes:
            if change.table == _VMS:
                self._recent.append(int(change.key or 0))
            if self.wake and change.table in TABLES:
                self._follow(change)
        if self.wake and self:
            self.wake()

    def add_all(self, live: Sequence[int]) -> None:
        """Add the VM IDs in ``live`` to the backlog, beginning with the most recently changed."""
        self.add(filter(set(live).__contains__, reversed(self._recent)))
        self.add(live)

    def add(self, oids: Iterable[int]) -> None:
        """Add VMs to the backlog."""
        self._backlog.update(dict.fromkeys(oids))

    def delay(self, oid: int) -> None:
        """Make a VM due in ``DELAY_SECONDS``, unless it is already delayed."""
        self._delayed.setdefault(oid, self._now() + DELAY_SECONDS)

    def hold(self, oid: int) -> None:
        """Put a VM on hold, to be queued when a restored zone's comparison with its hosts
        advances.
        """
        self._held[oid] = None

    def watch(self, record: VmRecord) -> None:
        """Remember the objects that a record refers to, so that a change of one queues its VM."""
        self._uses[record.oid] = tuple([(used.kind, used.oid) for used in record.references])

    def forget(self, oid: int) -> None:
        """Stop watching the objects that a VM's record refers to."""
        self._uses.pop(oid, None)

    def take(self, limit: int) -> list[int]:
        """Dequeue and return all urgent VMs, and up to ``limit`` delayed or backlogged ones."""
        if changed := self._changed_objects:
            self.add(oid for oid, keys in self._uses.items() if not changed.isdisjoint(keys))
            changed.clear()
        now = self._now()
        ripe = takewhile(lambda oid: self._delayed[oid] <= now, self._delayed)
        # Writes that keep failing get only half of the rate, so that they starve no others.
        others = list(islice(ripe, limit // 2))
        others += islice(self._backlog, limit - len(others))
        due = self._urgent | dict.fromkeys(others)
        self._urgent = {}
        for oid in due:
            self._backlog.pop(oid, None)
            self._delayed.pop(oid, None)
            self._held.pop(oid, None)
        return list(due)

    def _follow(self, change: RowChange) -> None:
        """Queue or delay the VMs whose records a row change may have outdated.

        A changed object, such as an image, is only noted. ``take`` looks up the VMs that use it.
        """
        table, key, before, after = change
        if table == _VMS:
            state = after and (after["state"], after["lcm_state"])
            if state in _CHANGING:
                # A step's order carries the record. Other changes leave the state as it is.
                if before and state == (before["state"], before["lcm_state"]):
                    self.delay(int(key or 0))
            elif before or state not in _WAITING:
                self._urgent[int(key or 0)] = None
        elif table == orders.TABLE:
            # Hidden operations and the cleanup of former hosts may end without changing the VM.
            if after is None:
                kind, _, oid = str(key).partition("@")[0].partition("-")
                if kind == "vm" and oid.isdecimal():
                    self._urgent[int(oid)] = None
        elif table == SCHEDULES.name:
            if row := before or after:
                self._urgent[int(row["vm"] or 0)] = None
        elif table == attributes.TABLE:
            if self._held and str(key).startswith(comparison.PREFIX):
                self.add(self._held)
                self._held.clear()
        elif before and (after is None or _affects_records(table, before, after)):
            self._changed_objects.add((_REFERENCED[table].root, int(key or 0)))


def _affects_records(table: str, before: Columns, after: Columns) -> bool:
    """Return True if a change of an object may show in the records of the VMs that use it."""
    kind = _REFERENCED[table]
    if kind is Image.KIND:
        return before["body"] != after["body"]
    if kind is Host.KIND:  # It changes with each VM that starts, so this has to be quick.
        return before["name"] != after["name"]
    return reference_to(kind, str(before["body"])) != reference_to(kind, str(after["body"]))
