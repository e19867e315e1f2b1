"""In a joining zone: compares its shared objects with the master's, and plans its accounts' fate.

A *federation inventory* lists a zone's shared objects in short form. The plan names the accounts
that the master must adopt (create), amend, or reserve an ID for. Two zones have a *common history*
if they once had the same shared objects, so that equal IDs may mean the same account.
"""

from collections import defaultdict
from collections.abc import Iterator

from oned.model.accounts.groups import Group
from oned.model.accounts.users import LDAP_DRIVER, OIDC_DRIVER, User
from oned.model.calls.call import Call
from oned.model.calls.failures import Failure, action_error
from oned.model.common import sealing
from oned.model.federation import membership
from oned.model.federation.joining import Accounts, Entry, Inventory, Listing, Overview
from oned.model.federation.messages import Fate
from oned.model.tables import counters, zone_history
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


_Found = defaultdict[str, list[str]]
"""Descriptions of differences, by the heading under which a refusal lists them."""


def has_own(call: Call) -> bool:
    """Return True if the zone has ever created an account, or has other shared objects of its
    own.
    """
    first = (User.KIND.last_id, Group.KIND.last_id)
    return last_ids(call) != first or bool(_own_objects(inventories.take(call)))


def last_ids(call: Call) -> tuple[int, int]:
    """Return the last user ID and the last group ID that this zone has assigned."""
    reader = call.reader
    return counters.last_oid(reader, User.KIND.table), counters.last_oid(reader, Group.KIND.table)


def _own_objects(own: Inventory) -> list[str]:
    """Return a short description of each object in an inventory."""
    users = [_named(User, it) for it in own.users.entries]
    return [*users, *(_named(Group, it) for it in own.groups.entries), *own.others]


def plan(call: Call, overview: Overview, accounts: Accounts) -> Plan:
    """Compare this zone's shared objects with the master's, and return the plan. Store nothing.

    ``overview`` is the master's description of its objects and members. ``accounts`` is the
    administrator's choice to keep or replace this zone's accounts.

    Raises:
        Failure: the zones differ and ``accounts`` does not resolve that, the plan has too many
            accounts, or another member needs an upgrade.
    """
    master, *slaves = overview.members
    others = [zone for zone in slaves if not (overview.is_kin and zone.zone_id == call.zone_id)]
    if reason := membership.describe_too_old([master, *others]):
        raise action_error(f"Nothing was changed: {reason}")
    if accounts is Accounts.UNDECIDED and imported.is_former_slave(call.reader):
        # The master's rows win, and its first snapshot reports the others.
        return Plan(last_ids=last_ids(call))
    own = inventories.take(call)
    differences = _Found(list)
    pending = list[Pending]()
    if (theirs := overview.inventory) and not _is_earlier_copy(call, own, overview):
        keeps = accounts is Accounts.KEEP
        groups = _Kind(call, Group, own.groups, theirs.groups, has_common_history=overview.is_kin)
        users = _Kind(call, User, own.users, theirs.users, has_common_history=overview.is_kin)
        pending = [
            *groups.compare(differences, keeps=keeps),
            *users.compare(differences, keeps=keeps),
        ]
        differences[_REPLACED] = [
            name for name, digest in own.others.items() if theirs.others.get(name) != digest
        ]
    trusts = call.membership.trusts
    differences[_EXPELLED] = [
        f"zone {zone.zone_id}" for zone in overview.members[1:] if not trusts(zone)
    ]
    if accounts is Accounts.UNDECIDED and any(differences.values()):
        raise _refusal(differences, _KEEP)
    if len(pending) > ACCOUNTS_MAX:
        raise action_error(
            f"A zone can join with {ACCOUNTS_MAX} users and groups of its own, and this one has"
            f" {len(pending)}. Let it invite the other zones instead"
        )
    return Plan(last_ids=(own.users.last_id, own.groups.last_id), pending=tuple(pending))


def _is_earlier_copy(call: Call, own: Inventory, overview: Overview) -> bool:
    """Return True if the zone's shared objects are an earlier state of the master's."""
    departure = departures.read(call)
    if departure is None or departure.branch is None or overview.branch is None:
        return False
    is_unchanged = departure.digest in ("", inventories.digest(own))
    return (
        is_unchanged
        and departure.branch.in_common(overview.branch, departure.sequence) == departure.sequence
    )


def _refusal(differences: dict[str, list[str]], advice: str) -> Failure:
    """Build the error that lists the differences under their headings, followed by ``advice``."""
    lines = ["Nothing was changed, because this zone's shared objects differ from the master's."]
    for heading, items in differences.items():
        more = [f"and {len(items) - LISTED_MAX} more"] if len(items) > LISTED_MAX else []
        if items:
            lines += [f"{heading}:", *(f"  {it}" for it in (*items[:LISTED_MAX], *more))]
    return action_error("\n".join((*lines, advice)), attribute="accounts")


def _named(model: type[User | Group], entry: Entry) -> str:
    """Describe an account, such as ``user 5 (alice)``."""
    return f"{model.KIND.word} {entry.oid} ({entry.name})"


class _Kind:
    """Compares either the users or the groups of this zone with the master's."""

    def __init__(
        self,
        call: Call,
        model: type[User | Group],
        own: Listing,
        theirs: Listing,
        *,
        has_common_history: bool,
    ) -> None:
        """Prepare to compare this zone's users or groups (``own``) with the master's
        (``theirs``).
        """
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
        """Compare this zone's users or groups with the master's, and return those to offer to it.

        The result is in the order of the offers. A description of each difference is added to
        ``found``, under its heading. If ``keeps`` is True, the master will be asked to adopt or
        amend the accounts. Otherwise it will only reserve IDs for them.
        """
        is_user = self._model is User
        unused = list[Pending]()
        others = list[Pending]()
        amended = list[Pending]()
        for account in self._own.entries:
            if same := self._same(account):
                if differences := ", ".join(_differences(account, same)):
                    found[_DIFFERENT].append(f"{_named(self._model, account)}: {differences}")
                    if keeps:
                        amended.append(Pending(is_user, account.oid, account.name, "", Fate.AMEND))
                continue
            mark = self._mark(account)
            is_deleted = self._is_deleted(account)
            is_known = mark in self._marks or self._is_in_directory(account)
            if not is_known:
                rivals = " and ".join(_named(self._model, rival) for rival in self._rivals(account))
                heading = _DELETED if is_deleted else _TAKEN if rivals else _ONLY_HERE
                note = rivals and f": the master has {rivals}"
                found[heading].append(_named(self._model, account) + note)
            if keeps or is_known or not is_deleted:
                fate = Fate.RELEASE if not keeps else Fate.DISABLE if is_deleted else Fate.ADOPT
                queue = unused if account.oid > self._last_id and not is_known else others
                queue.append(Pending(is_user, account.oid, account.name, mark, fate))
        found[_RETURNING] += [_named(self._model, deleted) for deleted in self._deleted_here()]
        # Those that can keep their IDs come first, since new IDs lie above all of them. The
        # objects of deleted accounts must be out of the way before others move.
        return [*unused, *self._former_owners(), *others, *amended]

    def _same(self, own: Entry) -> Entry | None:
        """Return the master's version of the same account, or None if it has none.

        That needs a common history and an equal ID and name. If both TOKEN_PASSWORD and the
        password differ, the zones have created two accounts independently.
        """
        other = self._by_id.get(own.oid)
        if other is None or other.name != own.name or not self._has_common_history:
            return None
        has_other_origin = bool(own.origin and other.origin) and own.origin != other.origin
        return None if has_other_origin and own.password != other.password else other

    def _is_in_directory(self, own: Entry) -> bool:
        """Return True if the master's user of this name is the same LDAP user or OIDC subject."""
        other = self._by_name.get(own.name)
        if other is None or own.driver != other.driver:
            return False
        is_same_subject = own.driver == OIDC_DRIVER and own.password == other.password
        return own.driver == LDAP_DRIVER or is_same_subject

    def _rivals(self, own: Entry) -> list[Entry]:
        """Return the master's accounts that have this account's ID or name."""
        matches = (self._by_id.get(own.oid), self._by_name.get(own.name))
        return [it for it in dict.fromkeys(matches) if it]

    def _is_deleted(self, own: Entry) -> bool:
        """Return True if the master may have had this account, and deleted it.

        This is inferred from the ID, because the master keeps no list of deleted accounts.
        """
        if not self._has_common_history or own.oid in self._by_id or own.oid > self._last_id:
            return False
        block = self._call.membership.block if self._call.membership.epoch is None else 0
        was_made_alone = 0 < block <= own.oid // BLOCK
        return not was_made_alone or self._last_id // BLOCK == own.oid // BLOCK

    def _deleted_here(self) -> list[Entry]:
        """Return the master's accounts that this zone has had, and deleted while it stood alone."""
        if self._call.membership.epoch or not self._has_common_history:
            return []
        departure = departures.read(self._call)
        present = {entry.oid for entry in self._own.entries}
        last = (
            departure.last_ids[self._model is Group]
            if departure and departure.last_ids
            else self._own.last_id
        )
        own_marks = {self._mark(entry) for entry in self._own.entries}
        absent = (
            entry
            for entry in self._by_id.values()
            if entry.oid not in present and entry.mark not in own_marks
        )
        return [entry for entry in absent if entry.oid <= last]

    def _mark(self, own: Entry) -> str:
        """Return the signature by which the master recognizes an account that it has adopted.

        It needs this zone's key, so no user of the master can forge it to claim the account's
        objects.
        """
        text = f"account {self._zone} {self._model.KIND.word} {own.oid} {own.name}"
        return sealing.zones_key(self._call).sign(text)[:32]

    def _former_owners(self) -> Iterator[Pending]:
        """Yield the deleted accounts that still own objects, under an ID that the master uses.

        An ID that means the same account in the master is skipped.
        """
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
    """Yield a phrase for each difference in an account's password, groups or enabled state."""
    if (own.driver, own.password) != (theirs.driver, theirs.password):
        if own.driver != theirs.driver or not (own.is_salted or theirs.is_salted):
            yield "password"
        elif own.stamp != theirs.stamp:
            yield "perhaps the password"
    if own.groups != theirs.groups:
        yield "groups"
    if own.is_enabled != theirs.is_enabled:
        yield "disabled in the master" if own.is_enabled else "disabled here"
