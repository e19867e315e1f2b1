"""Creates the account of an LDAP user, and keeps its groups in step with the directory.

An ``Account`` is the desired state of a user according to the directory: the groups that the user
should belong to, and those that the user should administer.
"""

import re
from dataclasses import replace
from typing import NamedTuple
from urllib.parse import quote

import msgspec

from oned.model.access import rules
from oned.model.access.callers import ONEADMIN
from oned.model.accounts import denials, disclosure, users
from oned.model.accounts.groups import Group
from oned.model.accounts.users import LDAP_DRIVER, User
from oned.model.audit import describing
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import UNAUTHENTICATED, Code, Failure, wrong_parameter
from oned.model.calls.registry import WHOLE_REQUEST, Method, string
from oned.model.pools import search
from oned.model.tables.entry import Reader
from oned.resources.accounts import acls, administrators, memberships, revocations


class Entry(NamedTuple):
    """A user whom the directory has verified.

    Attributes:
        groups: normalized DNs.
        is_group_admin: None if the directory does not manage this role.
        is_outsider: the user is not in the group that the directory requires for a login.
    """

    dn: str
    groups: frozenset[str]
    is_group_admin: bool | None
    mapping_key: str
    default_gid: int | None
    is_outsider: bool = False


class Account(NamedTuple):
    """The desired state of a user.

    ``administered`` holds the groups that the user should administer, or None to keep those roles.
    """

    name: str
    dn: str
    gids: frozenset[int]
    administered: frozenset[int] | None


def normalize(dn: str) -> str:
    """Return a DN in lower case, without spaces around its components."""
    return ",".join(part.strip() for part in re.split(r"(?<!\\),", dn.lower()))


def map_groups(reader: Reader, name: str, entry: Entry) -> Account | None:
    """Return the desired account for a directory entry, or None if it gets no group.

    The account gets each group whose template names one of the entry's LDAP groups, or else the
    default group.
    """
    key = entry.mapping_key.upper()

    def is_mapped(group: Group) -> bool:
        """Return True if the group's template names one of the entry's LDAP groups."""
        values = group.template.values(key)
        return any(isinstance(dn, str) and normalize(dn) in entry.groups for dn in values)

    gids = frozenset(group.oid for group in search.matching(reader, Group, key, is_mapped))
    administered = {None: None, True: gids, False: frozenset[int]()}[entry.is_group_admin]
    if not gids and entry.default_gid is not None and Group.load(reader, entry.default_gid):
        gids = frozenset({entry.default_gid})
    return Account(name, entry.dn, gids, administered) if gids else None


def is_current(reader: Reader, account: Account) -> bool:
    """Return True if the user exists, with exactly the account's groups and administrator roles.

    Roles are not compared if ``account.administered`` is None. oneadmin always counts as current,
    and a suspended user never does.
    """
    user = users.by_name(reader, account.name)
    if user is None or user.oid == ONEADMIN:  # oneadmin's groups never change.
        return user is not None
    if user.groups != account.gids or denials.add_to(reader, user).is_suspended:
        return False
    groups = filter(None, (Group.load(reader, gid) for gid in user.groups))
    wanted = account.administered
    return wanted is None or wanted == {it.oid for it in groups if user.oid in it.admins}


def has_only_gained(reader: Reader, account: Account) -> bool:
    """Return True if the LDAP user exists, and would lose no group or role by ``account``."""
    user = users.by_name(reader, account.name)
    if user is None or user.driver != LDAP_DRIVER or not user.groups <= account.gids:
        return False
    groups = filter(None, (Group.load(reader, gid) for gid in user.groups))
    wanted = account.administered
    return wanted is None or wanted >= {it.oid for it in groups if user.oid in it.admins}


def _synchronize_encoded(call: Call, account: str) -> bool:
    """Create or update a user from an ``Account`` in JSON. Return True if anything changed.

    The audit record attributes the change to the leader.
    """
    call.audit_event = describing.by_leader("ldap.synchronize")
    try:
        return synchronize(call, msgspec.json.decode(account, type=Account))
    except msgspec.MsgspecError:
        raise wrong_parameter("This is no account of an LDAP user") from None


SYNCHRONIZE = replace(
    Method.internal("login", _synchronize_encoded),
    parameters=(string("account", most=WHOLE_REQUEST),),
    at_master=True,
)
"""The server's own method, which takes an ``Account`` as JSON."""


def synchronize(call: Call, account: Account, driver: str = LDAP_DRIVER) -> bool:
    """Create or update a user to match ``account``. Return False if it matched already.

    The user, its groups and its administrator roles change in one log entry. A suspended user is
    enabled again.

    Raises:
        Failure: the name belongs to a user of another driver, or a new user's group is full.
    """
    user = users.by_name(call.reader, account.name)
    if user and user.driver != driver:
        raise Failure(Code.AUTHENTICATION, UNAUTHENTICATED)
    if is_current(call.reader, account):
        return False
    with Draft(call) as draft:
        groups = [draft.edit(Group, gid) for gid in sorted(account.gids)]
        # A full group must not keep the directory from taking other groups away from a user.
        for group in () if user else groups:
            memberships.check_room(call, group)
        user = draft.update(user) if user else _create(draft, account, groups[0], driver)
        if denials.add_to(call.reader, user).is_suspended:
            revocations.enable(draft, user)
        set_groups(draft, user, account.gids, administered=account.administered)
    return True


def set_groups(
    draft: Draft, user: User, gids: frozenset[int], *, administered: frozenset[int] | None
) -> None:
    """Make a user in the draft a member of exactly ``gids``, and administrator of ``administered``.

    With None, the user keeps that role in the remaining groups. The lowest ID replaces a lost
    primary group.
    """
    groups = [draft.edit(Group, gid) for gid in sorted(gids)]
    if user.gid not in gids:
        user.gid, user.gname = groups[0].oid, groups[0].name
    _set_roles(draft, user, gids, administered)
    for gid in sorted(user.groups - gids):
        draft.edit(Group, gid).remove_user(user.oid)
    user.groups = set(gids)
    for group in groups:
        group.users.add(user.oid)


def _create(draft: Draft, account: Account, group: Group, driver: str) -> User:
    """Insert and return a new user with ``group`` as its primary group. Groups are not edited."""
    user = User(
        gid=group.oid,
        gname=group.name,
        name=account.name,
        groups=set(account.gids),
        password=quote(account.dn, safe="=,") if driver == LDAP_DRIVER else account.dn,
        driver=driver,
    )
    user.template.set(disclosure.TOKEN_PASSWORD, draft.call.fresh)
    user.uid = draft.insert(user).oid
    return user


def _set_roles(
    draft: Draft, user: User, kept: frozenset[int], administered: frozenset[int] | None
) -> None:
    """Make the user an administrator of exactly the groups in ``administered``.

    If that is None, the user only loses the role in groups outside ``kept``. The ACL rules of all
    roles are added and deleted together, because the roles share one rule.
    """
    groups = [draft.edit(Group, gid) for gid in sorted(user.groups | kept)]
    old = frozenset(it.oid for it in groups if user.oid in it.admins)
    new = old & kept if administered is None else administered
    for group in groups:
        (group.admins.add if group.oid in new else group.admins.discard)(user.oid)
    before, after = (
        dict.fromkeys(it for gid in sorted(gids) for it in administrators.rules_of(user.oid, gid))
        for gids in (old, new)
    )
    acls.add_missing(draft, tuple(rule for rule in after if rule not in before))
    for rule in before:
        if rule not in after and (stored := draft.call.rules.equal_to(rule)):
            draft.delete(rules.ROWS, stored.oid)
