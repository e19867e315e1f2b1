"""Holds the state of reclaiming one VM, and maps its references to this zone's objects.

An ID in the record may now belong to another object, and a name to another tenant. So an ID alone
counts only if it was assigned before the restored point, and a name only together with its owner.
"""

from collections.abc import Collection
from typing import NamedTuple

from oned.model import comparison
from oned.model.access.callers import ONEADMIN
from oned.model.access.permissions import Lock, Permissions
from oned.model.accounts.groups import Group
from oned.model.accounts.users import User
from oned.model.calls.draft import Draft
from oned.model.federation import log
from oned.model.pools import objects
from oned.model.pools.objects import PoolObject
from oned.resources.datastores import Datastore
from oned.resources.vms.records.model import Reference, VmRecord
from oned.resources.zone.restores import former_ids

_OWNER_BITS = 0o700
_GROUP_BITS = 0o070


class Obstacle(NamedTuple):
    """Why a VM cannot be reclaimed, and what to do. ``holders`` are VMs that have what it needs."""

    text: str
    holders: tuple[int, ...] = ()


def awaiting(account: str) -> str:
    """Return the advice for an ``account``, such as "user ann", that a federation may return."""
    return (
        f"wait for {account}, until this zone has the federation's accounts again. See: onezone"
        " federation status"
    )


class Blocked(Exception):
    """A VM cannot be reclaimed now. The draft must be discarded."""

    def __init__(self, vm_id: int, *obstacles: Obstacle) -> None:
        super().__init__(vm_id, *obstacles)
        self.vm_id = vm_id
        self.obstacles = obstacles


class Intake:
    """A record that is being taken into a draft.

    Attributes:
        vm: the record's version, whose references are rewritten to this zone's IDs.
        notes: how the reclaimed VM will differ from its record.
    """

    def __init__(self, draft: Draft, record: VmRecord) -> None:
        self.draft = draft
        self.call = draft.call
        self.record = record
        self.vm = record.vm()
        self.notes: list[str] = []
        self._obstacles: list[Obstacle] = []
        self._common_ids = former_ids.common_with(self.call.reader, record.stamp.history)

    def note(self, text: str) -> None:
        """Add a note for the administrator, unless it is already there."""
        if text not in self.notes:
            self.notes.append(text)

    def block(self, text: str, holders: Collection[int] = ()) -> None:
        """Add an obstacle without raising, so that ``check`` can report all of them together.

        ``holders`` are the IDs of the VMs that have what this one needs.
        """
        self._obstacles.append(Obstacle(text, tuple(sorted(holders))))

    def check(self) -> None:
        """Raise ``Blocked`` if there are obstacles."""
        if self._obstacles:
            raise Blocked(self.vm.oid, *dict.fromkeys(self._obstacles))

    def check_accounts(self) -> None:
        """Raise ``Blocked`` if the record names a user or group that may still return.

        Whatever belongs to an unknown account would otherwise pass to oneadmin for good.
        """
        models = {model.KIND.root: model for model in (User, Group)}
        for used in self.record.references if log.is_catching_up(self.call.reader) else ():
            if used.kind in models and self.same(models[used.kind], used.oid) is None:
                self.block(awaiting(f"{used.kind.lower()} {used.name}"))
        self.check()

    def reference(self, model: type[PoolObject], oid: int) -> Reference:
        """Return the name, owner and other details that the record has for the object ``oid``.

        If the record has none, as for an object that was deleted earlier, the name is empty.
        """
        return self.record.reference(model.KIND, oid) or Reference(model.KIND.root, oid, "")

    def is_common(self, model: type[PoolObject], oid: int) -> bool:
        """Return True if ``oid`` is known to have been assigned before the restored point.

        Such an ID means the same object in the record and in this database.
        """
        return oid <= self._common_ids.get(model.KIND.table, -1)

    def same[T: PoolObject](self, model: type[T], oid: int) -> T | None:
        """Return the object with this ID if it is the one that the record means, otherwise None."""
        current = self.call.peek(model, oid)
        recorded = self.reference(model, oid)
        if current is None or self.is_common(model, oid):
            return current
        has_owner = not model.KIND.per_owner or current.uname == recorded.uname
        return current if current.name == recorded.name and has_owner else None

    def find[T: PoolObject](self, model: type[T], oid: int) -> T | None:
        """Return this zone's object for the ID ``oid`` in the record, or None if there is none.

        That is the same object, or else one that was created again with its name and owner. If the
        ID differs, a note for the administrator is added.
        """
        if current := self.same(model, oid):
            return current
        return self.namesake(model, oid, self.heir(self.reference(model, oid)))

    def namesake[T: PoolObject](self, model: type[T], oid: int, owner: User) -> T | None:
        """Return the object of ``owner`` with the name that the record gives ``oid``, or None.

        An object does not count if it predates the restored point and has another owner than the
        recorded one. If the ID differs, a note for the administrator is added.
        """
        recorded = self.reference(model, oid)
        new_id = objects.named(self.call.reader, model.KIND, recorded.name, owner.oid)
        if new_id is None:
            return None
        if model.KIND.per_owner and owner.name != recorded.uname and self.is_common(model, new_id):
            return None  # It existed beside the recorded one, so it is no replacement.
        if new_id != oid:
            self.note(f'{model.KIND.word} "{recorded.name}" has the ID {new_id} instead of {oid}')
        return self.call.view(model, new_id)

    def heir(self, owned: Reference | PoolObject) -> User:
        """Return an object's owner if that user still has the same ID and name, else oneadmin."""
        user = self.call.peek(User, owned.uid)
        return user if user and user.name == owned.uname else self.call.view(User, ONEADMIN)

    def set_owner(self, owned: PoolObject, title: str) -> None:
        """Replace an object's owner or group in place if this zone lacks it, and note that.

        An unknown owner becomes oneadmin, and an unknown group the owner's. Permissions that would
        pass to other users are removed. ``title`` names the object in the notes.
        """
        user = self.heir(owned)
        group = self.call.peek(Group, owned.gid)
        if owned.lock:
            locker = user.oid if owned.lock.owner == owned.uid else ONEADMIN
            owned.lock = Lock(owned.lock.level, locker, owned.lock.time)
        if user.oid != owned.uid:
            self.note(f"{title} goes to {user.name}: its owner {owned.uname} is unknown")
            group = self.call.view(Group, ONEADMIN)
            owned.permissions = Permissions(owned.permissions.mode & _OWNER_BITS)
        elif group is None or group.name != owned.gname:
            group = self.call.view(Group, user.gid)
            self.note(f"{title} goes to group {group.name}: its group {owned.gname} is unknown")
            owned.permissions = Permissions(owned.permissions.mode & ~_GROUP_BITS)
        owned.uid = user.oid
        owned.uname = user.name
        owned.gid = group.oid
        owned.gname = group.name

    def require_datastore(self, oid: int) -> Datastore | None:
        """Return this zone's datastore for the ID ``oid`` in the record.

        If it is missing or is a different one, add an obstacle and return None. It must have its
        former ID, which is part of its paths. A datastore that is found is removed from the list of
        those that the restore has lost.
        """
        recorded = self.reference(Datastore, oid)
        datastore = self.same(Datastore, oid)
        driver, path = (recorded.facts.get(name, "") for name in ("TM_MAD", "BASE_PATH"))
        if datastore and (
            self.is_common(Datastore, oid)
            or (datastore.tm_mad, datastore.base_path) == (driver, path)
        ):
            comparison.LOST_DATASTORES.put(self.draft, comparison.host_key(recorded.name), None)
            return datastore
        text = (
            f'create the datastore "{recorded.name}" again, with TM_MAD={driver} and its former'
            f" settings (onedatastore create). It gets its ID {oid} and its directory {path} back"
        )
        namesake = objects.named(self.call.reader, Datastore.KIND, recorded.name)
        for other in dict.fromkeys((oid, namesake)):
            if other is not None and self.call.peek(Datastore, other):
                text += f". First delete datastore {other}, which is a different one"
        self.block(text)
        return None
