"""In the master: creates ("adopts") the users and groups that a newly joined zone offers.

Each offered account is an *adoption candidate*, whose *fate* says what to do with it. An adopted
account gets no right that the master has not given: no login token, no ACL rule, no role in a
group, and no membership in the group oneadmin. Its attribute ADOPTED holds an *adoption mark* that
identifies the original account, so that a repeated offer creates no duplicate.
"""

from collections.abc import Callable, Iterator

from oned.model.access.callers import ONEADMIN, USERS_GROUP
from oned.model.accounts import protection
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
from oned.resources.accounts import password_hashes
from oned.resources.federation import secrets
from oned.resources.federation.inventories import ADOPTED

CANDIDATES_MAX = 64
CHARACTERS_MAX = 256 * 1024
"""The size limits of one offer. Only its last account may exceed the limit on characters."""

NAMES_MAX = 100
"""Names that are tried for one account."""


def adopt(call: Call, zone_id: int, offer: Adopt) -> Adopted:
    """Create or amend the offered accounts, or reserve IDs, and return each one's ID and name.

    Raises:
        Failure: the offer is too long or invalid, or no name or ID is free.
    """
    if len(offer.candidates) > CANDIDATES_MAX:
        raise wrong_parameter(f"An offer has {CANDIDATES_MAX} accounts at most")
    batch = _Batch(Draft(call), call.view(Zone, zone_id).name, offer)
    places = tuple(map(batch.place, offer.candidates))
    if protection.is_on(call.reader):
        password_hashes.replace_digests(call, batch.new_users)
    batch.draft.commit()
    return Adopted(epoch=offer.epoch, places=places)


class _Batch:
    """Applies the candidates of one offer to a draft."""

    def __init__(self, draft: Draft, zone: str, offer: Adopt) -> None:
        self.draft = draft
        self.new_users: list[User] = []
        self._call = draft.call
        self._offer = offer
        self._suffix = "".join(char for char in zone[:32] if not char.isspace())
        self._reseal: Callable[[str], str] = secrets.resealing(draft.call, offer.secrets)
        self._new_names: set[tuple[bool, str]] = set()

    def place(self, candidate: Candidate) -> tuple[int, str]:
        """Apply a candidate's fate to the draft, and return its ID and name in the master.

        AMEND updates an existing user. Otherwise an account that the master already has is reused.
        RELEASE, or a candidate without a body, only reserves an ID. Any other account is created.
        """
        account = self._parsed(candidate)
        if account and candidate.fate is Fate.AMEND:
            if isinstance(account, User):
                self._amend(candidate.oid, account)
            return candidate.oid, candidate.name
        name, known = self._find(candidate, account) if account else (candidate.name, None)
        if known:
            return known.oid, known.name
        table = (User if candidate.is_user else Group).KIND.table
        self._choose_id(table, candidate)
        if account is None or candidate.fate is Fate.RELEASE:
            return self.draft.new_id(table), candidate.name
        self._new_names.add((candidate.is_user, name))
        account.template.set(ADOPTED, candidate.mark)
        if isinstance(account, User):
            return self._add_user(account, name, is_deleted=candidate.fate is Fate.DISABLE), name
        group = self.draft.insert(Group(name=name, gname=name, template=account.template))
        group.gid = group.oid
        return group.oid, name

    def _parsed(self, candidate: Candidate) -> User | Group | None:
        """Parse a candidate's account, with its secrets re-encrypted.

        Return None if it has no body.

        Raises:
            Failure: the name's length or the body is invalid.
        """
        if flaw := names.check_length(candidate.name):
            raise wrong_parameter(flaw)
        try:
            return (
                (User if candidate.is_user else Group).parse(self._reseal(candidate.body))
                if candidate.body
                else None
            )
        except ValueError, KeyError:
            raise wrong_parameter(f"The account {candidate.name} cannot be read") from None

    def _find(self, candidate: Candidate, offered: User | Group) -> tuple[str, User | Group | None]:
        """Look for an account in the master that is the same as the offered one.

        Only the candidate's name and its alternatives are tried. An account matches if it has the
        candidate's mark, or is the same LDAP or OIDC user under the same name.

        Returns:
            The name and account of the match. Without a match, an unused name and None.

        Raises:
            Failure: there is no match, and no name is free.
        """
        model = type(offered)
        free = list[str]()
        for name in self._names(candidate.name):
            if (oid := objects.named(self._call.reader, model.KIND, name)) is None:
                if (candidate.is_user, name) not in self._new_names:
                    free.append(name)
                if len(free) > 1:  # One may have become free since the account was adopted.
                    break
                continue
            existing = self._call.view(model, oid)
            drivers = {getattr(account, "driver", "") for account in (existing, offered)}
            passwords = {getattr(account, "password", "") for account in (existing, offered)}
            is_same_person = name == candidate.name and (
                drivers == {LDAP_DRIVER} or (drivers == {OIDC_DRIVER} and len(passwords) == 1)
            )
            if is_same_person or (
                candidate.mark and existing.template.get(ADOPTED) == candidate.mark
            ):
                return name, existing
        if not free:
            raise action_error(f"No name is free for {model.KIND.word} {candidate.name}")
        return free[0], None

    def _names(self, name: str) -> Iterator[str]:
        """Yield the names to try for an account: ``name``, ``name-ZONE``, ``name-ZONE-2`` and so
        on.
        """
        yield name
        for number in range(1, NAMES_MAX):
            suffix = f"-{self._suffix}" + (f"-{number}" if number > 1 else "")
            yield name[: names.NAME_LENGTH_MAX - len(suffix)] + suffix

    def _choose_id(self, table: str, candidate: Candidate) -> None:
        """Choose the candidate's ID, and set the ID counter of ``table`` to assign it next.

        The candidate keeps its ID if that is above all IDs that the master has assigned. Otherwise
        it gets the first ID above those of both the master and the joining zone. Raises ``Failure``
        if no ID is left.
        """
        unused = self.draft.new_id(table)
        above = self._offer.last_ids[not candidate.is_user] + 1
        oid = candidate.oid if candidate.oid >= unused else max(unused, above)
        if oid > counters.OID_MAX:
            raise action_error(f"No ID is left for {candidate.name}")
        self._call.ids[table] = oid - 1

    def _groups(self, user: User) -> list[Group]:
        """Return the groups of ``user`` that exist in the master, loaded into the draft for
        editing.

        The group oneadmin is left out. The primary group comes first.
        """
        gids = sorted(user.groups - {ONEADMIN}, key=lambda gid: (gid != user.gid, gid))
        return [self.draft.edit(Group, gid) for gid in gids if self._call.peek(Group, gid)]

    def _add_user(self, offered: User, name: str, *, is_deleted: bool) -> int:
        """Insert a copy of an offered user under ``name``, and return its ID.

        The copy joins those of its groups that exist, except oneadmin, or else the group ``users``.
        It is disabled if the master may have deleted the user (``is_deleted``), or if its driver
        can act for other users.
        """
        groups = self._groups(offered) or [self.draft.edit(Group, USERS_GROUP)]
        acts_for_others = offered.driver.startswith(SERVICE_DRIVERS)
        user = User(
            gid=groups[0].oid,
            gname=groups[0].name,
            name=name,
            groups={group.oid for group in groups},
            password=offered.password,
            driver=offered.driver,
            enabled=offered.enabled and not (is_deleted or acts_for_others),
            template=offered.template,
            factor=offered.factor,
        )
        user.uid = self.draft.insert(user).oid
        self.new_users.append(user)
        for group in groups:
            group.users.add(user.oid)
        return user.oid

    def _amend(self, oid: int, offered: User) -> None:
        """Merge an offered user into the master's user ``oid``.

        The master's user joins the offered user's groups, except oneadmin and those that do not
        exist. It is disabled if ``offered`` is. Nothing changes if the master has no user with this
        ID and name.
        """
        known = self._call.peek(User, oid)
        if known is None or known.name != offered.name:
            return
        user = self.draft.edit(User, oid)
        user.enabled = user.enabled and offered.enabled
        for group in self._groups(offered):
            user.groups.add(group.oid)
            group.users.add(oid)
