"""On the master: takes over the users and groups of a zone that has joined with its own.

An adopted account gets no right that the master has not given: no login token, no ACL rule, no
role in a group, and no place in the group oneadmin. It carries a mark, so a repetition finds it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

from oned.model.access.callers import ONEADMIN, USERS_GROUP
from oned.model.accounts.delegation import SERVICE_DRIVERS
from oned.model.accounts.groups import Group
from oned.model.accounts.users import LDAP_DRIVER, OIDC_DRIVER, User
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error, wrong_parameter
from oned.model.federation.messages import Adopt, Adopted, Candidate, Fate
from oned.model.pools import names, objects
from oned.model.tables import counters
from oned.model.zones import Zone
from oned.resources.federation import secrets
from oned.resources.federation.inventories import ADOPTED

CANDIDATES_MAX = 64
CHARACTERS_MAX = 256 * 1024
"""An offer has no more, unless its last account is large."""

NAMES_MAX = 100
"""Names that are tried for one account."""


def adopt(call: Call, zone_id: int, offer: Adopt) -> Adopted:
    """Return the ID and name that each account has here."""
    if len(offer.candidates) > CANDIDATES_MAX:
        raise wrong_parameter(f"An offer has {CANDIDATES_MAX} accounts at most")
    batch = _Batch(Draft(call), call.view(Zone, zone_id).name, offer)
    places = tuple(map(batch.place, offer.candidates))
    batch.draft.commit()
    return Adopted(epoch=offer.epoch, places=places)


class _Batch:
    def __init__(self, draft: Draft, zone: str, offer: Adopt) -> None:
        self.draft = draft
        self._call = draft.call
        self._offer = offer
        self._suffix = "".join(it for it in zone[:32] if not it.isspace())
        self._reseal: Callable[[str], str] = secrets.resealing(draft.call, offer.secrets)
        self._new_names: set[tuple[bool, str]] = set()

    def place(self, it: Candidate) -> tuple[int, str]:
        given = self._parsed(it)
        if given and it.fate is Fate.AMEND:
            if isinstance(given, User):
                self._amend(it.oid, given)
            return it.oid, it.name
        name, known = self._find(it, given) if given else (it.name, None)
        if known:
            return known.oid, known.name
        table = (User if it.is_user else Group).KIND.table
        self._choose_id(table, it)
        if given is None or it.fate is Fate.RELEASE:
            return self.draft.new_id(table), it.name
        self._new_names.add((it.is_user, name))
        given.template.set(ADOPTED, it.mark)
        if isinstance(given, User):
            return self._add_user(given, name, is_deleted=it.fate is Fate.DISABLE), name
        group = self.draft.insert(Group(name=name, gname=name, template=given.template))
        group.gid = group.oid
        return group.oid, name

    def _parsed(self, it: Candidate) -> User | Group | None:
        if flaw := names.check_length(it.name):
            raise wrong_parameter(flaw)
        try:
            return (User if it.is_user else Group).parse(self._reseal(it.body)) if it.body else None
        except (ValueError, KeyError):
            raise wrong_parameter(f"The account {it.name} cannot be read") from None

    def _find(self, it: Candidate, given: User | Group) -> tuple[str, User | Group | None]:
        """Return a free name, and the account if the master has it already."""
        model = type(given)
        free = list[str]()
        for name in self._names(it.name):
            if (oid := objects.named(self._call.reader, model.KIND, name)) is None:
                free += [name] * ((it.is_user, name) not in self._new_names)
                if len(free) > 1:  # One may have become free since the account was adopted.
                    break
                continue
            found = self._call.view(model, oid)
            drivers = {getattr(each, "driver", "") for each in (found, given)}
            passwords = {getattr(each, "password", "") for each in (found, given)}
            is_same_person = name == it.name and (
                drivers == {LDAP_DRIVER} or (drivers == {OIDC_DRIVER} and len(passwords) == 1)
            )
            if is_same_person or (it.mark and found.template.get(ADOPTED) == it.mark):
                return name, found
        if not free:
            raise action_error(f"No name is free for {model.KIND.word} {it.name}")
        return free[0], None

    def _names(self, name: str) -> Iterator[str]:
        yield name
        for number in range(1, NAMES_MAX):
            suffix = f"-{self._suffix}" + (f"-{number}" if number > 1 else "")
            yield name[: names.NAME_LENGTH_MAX - len(suffix)] + suffix

    def _choose_id(self, table: str, it: Candidate) -> None:
        """Make the next ID the account's own if that was never used here, else one above all."""
        unused = self.draft.new_id(table)
        above = self._offer.last_ids[not it.is_user] + 1
        oid = it.oid if it.oid >= unused else max(unused, above)
        if oid > counters.OID_MAX:
            raise action_error(f"No ID is left for {it.name}")
        self._call.ids[table] = oid - 1

    def _groups(self, given: User) -> list[Group]:
        """Return those of a user's groups that it may be in, the primary one first."""
        gids = sorted(given.groups - {ONEADMIN}, key=lambda gid: (gid != given.gid, gid))
        return [self.draft.edit(Group, gid) for gid in gids if self._call.peek(Group, gid)]

    def _add_user(self, given: User, name: str, *, is_deleted: bool) -> int:
        groups = self._groups(given) or [self.draft.edit(Group, USERS_GROUP)]
        acts_for_others = given.driver.startswith(SERVICE_DRIVERS)
        user = User(
            gid=groups[0].oid,
            gname=groups[0].name,
            name=name,
            groups={it.oid for it in groups},
            password=given.password,
            driver=given.driver,
            enabled=given.enabled and not (is_deleted or acts_for_others),
            template=given.template,
            factor=given.factor,
        )
        user.uid = self.draft.insert(user).oid
        for group in groups:
            group.users.add(user.oid)
        return user.oid

    def _amend(self, oid: int, given: User) -> None:
        """Add one of the master's users to adopted groups, and keep it locked out."""
        known = self._call.peek(User, oid)
        if known is None or known.name != given.name:
            return
        user = self.draft.edit(User, oid)
        user.enabled = user.enabled and given.enabled
        for group in self._groups(given):
            user.groups.add(group.oid)
            group.users.add(oid)
