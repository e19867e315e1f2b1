"""Compares a joining zone's shared objects with the master's, and plans what becomes of its own."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator

from oned.model.accounts.groups import Group
from oned.model.accounts.users import LDAP_DRIVER, OIDC_DRIVER, User
from oned.model.calls.call import Call
from oned.model.calls.failures import Failure, action_error
from oned.model.common import sealing
from oned.model.federation.joining import Accounts, Entry, Inventory, Listing, Overview
from oned.model.federation.messages import Fate
from oned.model.tables import counters, zone_history
from oned.model.tables.levels import Level
from oned.resources.federation import departures, imported, inventories, renumbering
from oned.resources.federation.promotion import BLOCK
from oned.resources.federation.settling import Pending, Plan

ACCOUNTS_MAX = 10_000
"""Users and groups that a join adopts or moves."""

LISTED_MAX = 20
"""Objects that a refusal names under each heading."""

_ONLY_HERE = "Accounts that only this zone has"
_TAKEN = "Accounts whose ID or name means another account in the master"
_DELETED = "Accounts that the master has deleted, or never got (they are kept only disabled)"
_RETURNING = "Accounts that were deleted here (the master's will be back)"
_DIFFERENT = "Accounts that differ (the master's password and groups will count)"
_REPLACED = "Objects that the master lacks, or has in another version (they will be replaced)"
_EXPELLED = "Members that this zone has expelled (they will have to join again)"

_KEEP = """\
To go on, repeat the join with one of these options:
  --keep-accounts     the master adopts this zone's users and groups, and none is lost
  --replace-accounts  only the master's remain. The others' objects stay, without an owner"""

_OLD_MASTER = """\
The master's release can neither compare nor adopt accounts. Upgrade the master, and repeat the \
join with --keep-accounts. With --replace-accounts, only the master's objects remain."""

_Found = defaultdict[str, list[str]]


def has_own(call: Call) -> bool:
    """Whether the zone has, or has had, more shared objects than a new one."""
    first = (User.KIND.last_id, Group.KIND.last_id)
    return last_ids(call) != first or bool(_own_objects(inventories.take(call)))


def last_ids(call: Call) -> tuple[int, int]:
    reader = call.reader
    return counters.last_oid(reader, User.KIND.table), counters.last_oid(reader, Group.KIND.table)


def _own_objects(own: Inventory) -> list[str]:
    users = [_named(User, it) for it in own.users.entries]
    return [*users, *(_named(Group, it) for it in own.groups.entries), *own.others]


def plan(call: Call, overview: Overview | None, accounts: Accounts) -> Plan:
    """Decide what becomes of the zone's own accounts. A master of 0.4 gives no ``overview``.

    Raises:
        Failure: the zones differ, and the caller has not said what to do about it.
    """
    nothing = Plan(last_ids=last_ids(call))
    if accounts is Accounts.UNDECIDED and imported.is_former_slave(call.reader):
        return nothing  # The master's rows win, and its first snapshot reports the others.
    own = inventories.take(call)
    if overview is None:
        if accounts is not Accounts.REPLACE and (objects := _own_objects(own)):
            raise _refusal({"This zone's users, groups and other objects": objects}, _OLD_MASTER)
        return nothing
    found = _Found(list)
    pending = list[Pending]()
    if (theirs := overview.inventory) and not _is_earlier_copy(call, own, overview):
        keeps = accounts is Accounts.KEEP
        groups = _Kind(call, Group, own.groups, theirs.groups, has_common_history=overview.is_kin)
        users = _Kind(call, User, own.users, theirs.users, has_common_history=overview.is_kin)
        pending = [*groups.compare(found, keeps=keeps), *users.compare(found, keeps=keeps)]
        found[_REPLACED] = [it for it, its in own.others.items() if theirs.others.get(it) != its]
    trusts = call.membership.trusts
    found[_EXPELLED] = [f"zone {it.zone_id}" for it in overview.members[1:] if not trusts(it)]
    if accounts is Accounts.UNDECIDED and any(found.values()):
        raise _refusal(found, _KEEP)
    if pending:
        call.require(Level.FITNESS, "Joining with accounts that the master lacks")
    if len(pending) > ACCOUNTS_MAX:
        raise action_error(
            f"A zone can join with {ACCOUNTS_MAX} users and groups of its own, and this one has"
            f" {len(pending)}. Let it invite the other zones instead"
        )
    return Plan(last_ids=(own.users.last_id, own.groups.last_id), pending=tuple(pending))


def _is_earlier_copy(call: Call, own: Inventory, overview: Overview) -> bool:
    """Whether the zone has only what the master once had, like a slave that lags."""
    had = departures.read(call)
    if had is None or had.branch is None or overview.branch is None:
        return False
    is_unchanged = had.digest in ("", inventories.digest(own))
    return is_unchanged and had.branch.in_common(overview.branch, had.sequence) == had.sequence


def _refusal(found: dict[str, list[str]], advice: str) -> Failure:
    lines = ["Nothing was changed, because this zone's shared objects differ from the master's."]
    for heading, items in found.items():
        more = [f"and {len(items) - LISTED_MAX} more"] if len(items) > LISTED_MAX else []
        if items:
            lines += [f"{heading}:", *(f"  {it}" for it in (*items[:LISTED_MAX], *more))]
    return action_error("\n".join((*lines, advice)), attribute="accounts")


def _named(model: type[User | Group], entry: Entry) -> str:
    return f"{model.KIND.word} {entry.oid} ({entry.name})"


class _Kind:
    """The users, or the groups, of both zones."""

    def __init__(
        self,
        call: Call,
        model: type[User | Group],
        own: Listing,
        theirs: Listing,
        *,
        has_common_history: bool,
    ) -> None:
        self._call = call
        self._model = model
        self._own = own
        self._has_common_history = has_common_history
        self._last_id = theirs.last_id
        self._by_id = {it.oid: it for it in theirs.entries}
        self._by_name = {it.name: it for it in theirs.entries}
        self._marks = {it.mark for it in theirs.entries}
        self._zone = zone_history.read(call.reader).partition(".")[0]

    def compare(self, found: _Found, *, keeps: bool) -> list[Pending]:
        """Add the differences to ``found``, and return the accounts that need the master."""
        is_user = self._model is User
        unused = list[Pending]()
        others = list[Pending]()
        amended = list[Pending]()
        for it in self._own.entries:
            if same := self._same(it):
                if differences := ", ".join(_differences(it, same)):
                    found[_DIFFERENT].append(f"{_named(self._model, it)}: {differences}")
                    amended += [Pending(is_user, it.oid, it.name, "", Fate.AMEND)] * keeps
                continue
            mark = self._mark(it)
            is_deleted = self._is_deleted(it)
            is_known = mark in self._marks or self._is_in_directory(it)
            if not is_known:
                rivals = " and ".join(_named(self._model, each) for each in self._rivals(it))
                heading = _DELETED if is_deleted else _TAKEN if rivals else _ONLY_HERE
                note = rivals and f": the master has {rivals}"
                found[heading].append(_named(self._model, it) + note)
            if keeps or is_known or not is_deleted:
                fate = Fate.RELEASE if not keeps else Fate.DISABLE if is_deleted else Fate.ADOPT
                queue = unused if it.oid > self._last_id and not is_known else others
                queue.append(Pending(is_user, it.oid, it.name, mark, fate))
        found[_RETURNING] += [_named(self._model, it) for it in self._deleted_here()]
        # Those that can keep their IDs come first, since new IDs lie above all of them. The
        # objects of deleted accounts must be out of the way before others move.
        return [*unused, *self._former_owners(), *others, *amended]

    def _same(self, own: Entry) -> Entry | None:
        """Return the master's version of an account. Both zones may have created namesakes."""
        other = self._by_id.get(own.oid)
        if other is None or other.name != own.name or not self._has_common_history:
            return None
        has_other_origin = bool(own.origin and other.origin) and own.origin != other.origin
        return None if has_other_origin and own.password != other.password else other

    def _is_in_directory(self, own: Entry) -> bool:
        """Whether the master knows this person too: by name in LDAP, by subject at a provider."""
        other = self._by_name.get(own.name)
        if other is None or own.driver != other.driver:
            return False
        is_same_subject = own.driver == OIDC_DRIVER and own.password == other.password
        return own.driver == LDAP_DRIVER or is_same_subject

    def _rivals(self, own: Entry) -> list[Entry]:
        found = (self._by_id.get(own.oid), self._by_name.get(own.name))
        return [it for it in dict.fromkeys(found) if it]

    def _is_deleted(self, own: Entry) -> bool:
        """Whether the master may have had the account. It keeps no list of deleted ones."""
        if not self._has_common_history or own.oid in self._by_id or own.oid > self._last_id:
            return False
        block = self._call.membership.block if self._call.membership.epoch is None else 0
        was_made_alone = 0 < block <= own.oid // BLOCK
        return not was_made_alone or self._last_id // BLOCK == own.oid // BLOCK

    def _deleted_here(self) -> list[Entry]:
        """Return the master's accounts that this zone has had, and deleted while it stood alone."""
        if self._call.membership.epoch or not self._has_common_history:
            return []
        had = departures.read(self._call)
        present = {it.oid for it in self._own.entries}
        last = had.last_ids[self._model is Group] if had and had.last_ids else self._own.last_id
        own = {self._mark(it) for it in self._own.entries}
        absent = (it for it in self._by_id.values() if it.oid not in present and it.mark not in own)
        return [it for it in absent if it.oid <= last]

    def _mark(self, own: Entry) -> str:
        """Signed, so that no user of the master can claim an account's objects with it."""
        text = f"account {self._zone} {self._model.KIND.word} {own.oid} {own.name}"
        return sealing.zones_key(self._call).sign(text)[:32]

    def _former_owners(self) -> Iterator[Pending]:
        """Yield deleted accounts that have left objects, under an ID that is another's."""
        present = {it.oid for it in self._own.entries}
        for oid, name in renumbering.owners_of_objects(self._call.reader, self._model).items():
            other = self._by_id.get(oid)
            if (
                oid not in present
                and other
                and not (self._has_common_history and other.name == name)
            ):
                yield Pending(self._model is User, oid, name, "", Fate.RELEASE, is_deleted=True)


def _differences(own: Entry, theirs: Entry) -> Iterator[str]:
    if (own.driver, own.password) != (theirs.driver, theirs.password):
        yield "password"
    if own.groups != theirs.groups:
        yield "groups"
    if own.is_enabled != theirs.is_enabled:
        yield "disabled in the master" if own.is_enabled else "disabled here"
