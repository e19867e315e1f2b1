"""Describes the change of a shared row for an administrator, and tells whether it grants rights.

A restored master uses this to review the rows that it takes from a slave.
"""

from collections.abc import Iterator
from typing import NamedTuple

from oned.config.settings import VM_OPERATIONS
from oned.model.access import rules
from oned.model.access.acl import Rule
from oned.model.access.callers import ONEADMIN
from oned.model.accounts import passwords, second_factors
from oned.model.accounts.disclosure import TOKEN_PASSWORD
from oned.model.accounts.groups import Group
from oned.model.accounts.users import User
from oned.model.audit.template_facts import mappings
from oned.model.common.authorship import AUTHORS
from oned.model.federation.app_jobs import JOBS
from oned.model.federation.membership import MEMBERS
from oned.model.pools.reference_sets import REFERENCES
from oned.model.tables import attributes, counters
from oned.model.tables.entry import Row
from oned.resources.accounts.vdcs.grants import GRANTS, Grant
from oned.resources.federation.shared import Part
from oned.template import Template

_OWNERSHIP = slice(3, 8)
"""The columns of a pool's row with the owner, the group and the permissions."""

_NAMES = {
    MEMBERS.name: "membership of zone {0}",
    attributes.ROWS.name: "serveradmin's password",
    counters.ROWS.name: "last ID of {0}",
    AUTHORS.name: "author of the templates of app {1}",
    JOBS.name: "transfer of app {0}",
}


class Meaning(NamedTuple):
    """A change's description, which contains no secret, and whether the change grants rights."""

    text: str
    grants: bool


def name_of(part: Part, row: Row) -> str:
    """Return a readable name for what a row stores, such as ``user 5 (alice)``."""
    if part.model:
        return f"{part.model.KIND.word} {row[0]} ({row[1]})"
    if part.table is rules.ROWS:
        return f"ACL rule {row[0]} ({Rule(*(int(each or 0) for each in row[1:]))})"
    if part.table is REFERENCES:
        owner, _, members = str(row[0]).lower().partition("/")
        is_admin = (owner, row[1]) == ("group", ONEADMIN)
        member = members.removesuffix("s").removeprefix(owner)
        return f"{member} {row[2]} in {owner} {row[1]}{' (administrators)' if is_admin else ''}"
    if part.table is GRANTS:
        return f"right of group {row[0]} from VDC {row[1]} ({Grant._make(row).rule()})"
    return _NAMES[part.table.name].format(*row)


def meaning(part: Part, before: Row | None, after: Row | None) -> Meaning:
    """Describe the change from ``before`` to ``after``, where None means that there is no row.

    A deletion never counts as granting rights. A pool object does only if it is a new user, a new
    group that LDAP or a provider fills, or for certain changes, as to its owner, credentials or
    groups. Any other row does unless its change is known to be harmless.
    """
    if after is None:
        return Meaning("deleted", grants=False)
    if part.table in (counters.ROWS, JOBS):
        return Meaning("changed", grants=False)
    if before is None:
        is_mapped = part.model is Group and bool(mappings(Group.parse(str(after[2])).template))
        return Meaning("created", grants=is_mapped or part.model in (None, User))
    if part.table is MEMBERS:
        is_new = after[2] not in ("", before[2])
        return Meaning("another key" if is_new else "changed", grants=is_new)
    if part.model is None:
        return Meaning("changed", grants=True)
    changes = list(_of_object(part, before, after))
    text = ", ".join(change.text for change in changes) or "changed"
    return Meaning(text, grants=any(change.grants for change in changes))


def _of_object(part: Part, before: Row, after: Row) -> Iterator[Meaning]:
    """Yield the changes to a pool object's name, ownership, and user or group settings."""
    if before[1] != after[1]:
        yield Meaning(f"renamed to {after[1]}", grants=part.model in (User, Group))
    if part.model is User:
        yield from _of_user(User.parse(str(before[2])), User.parse(str(after[2])))
    elif before[_OWNERSHIP] != after[_OWNERSHIP]:
        yield Meaning("another owner or other permissions", grants=True)
    if part.model is Group:
        old, new = (Group.parse(str(row[2])) for row in (before, after))
        yield from _of_set("administrators", old.admins, new.admins)
        was, now = (second_factors.is_required_by(group.template) for group in (old, new))
        if was != now:
            yield Meaning(f"requires {'a' if now else 'no'} second factor", grants=was)
        former, present = (mappings(group.template) for group in (old, new))
        for verb, pairs in (("gains", present - former), ("loses", former - present)):
            for name in sorted({name for name, _ in pairs}):
                yield Meaning(f"{verb} a value of {name}", grants=verb == "gains")
        yield from _of_operations(old.template, new.template)


def _of_operations(old: Template, new: Template) -> Iterator[Meaning]:
    """Yield the changes to the rights that an account needs for operations on VMs."""
    for name in VM_OPERATIONS:
        if old.values(name) != new.values(name):
            yield Meaning(f"other {name}", grants=True)


def _of_user(old: User, new: User) -> Iterator[Meaning]:
    """Yield the changes to a user's enabled state, credentials, groups and login tokens."""
    if old.enabled != new.enabled:
        yield Meaning("enabled" if new.enabled else "disabled", grants=new.enabled)
    if (old.driver, old.password) != (new.driver, new.password):
        # Only slow hashing could tell a conversion from a change, so both count as granting.
        is_same_form = passwords.is_slow_hash(old.password) == passwords.is_slow_hash(new.password)
        is_changed = is_same_form or (old.driver, old.stamp) != (new.driver, new.stamp)
        text = "another password" if is_changed else "password hashed in another way"
        yield Meaning(text, grants=True)
    if old.template.get(TOKEN_PASSWORD) != new.template.get(TOKEN_PASSWORD):
        yield Meaning(f"another {TOKEN_PASSWORD}", grants=True)
    was, now = (
        (second_factors.has_one(user), second_factors.secret_of(user)) for user in (old, new)
    )
    # Even a first factor grants rights: it lets a user whose group requires one get tokens.
    if was != now:
        yield Meaning(f"{'another' if now[0] else 'no'} second factor", grants=True)
    elif set(new.factor.recovery) - set(old.factor.recovery):
        yield Meaning("gains recovery codes", grants=True)
    if old.gid != new.gid:
        yield Meaning(f"primary group {new.gid}", grants=True)
    yield from _of_set("groups", old.groups, new.groups)
    yield from _of_operations(old.template, new.template)
    if set(new.tokens) - set(old.tokens):
        yield Meaning("gains login tokens", grants=True)
    if set(old.tokens) - set(new.tokens):
        yield Meaning("loses login tokens", grants=False)


def _of_set(noun: str, old: set[int], new: set[int]) -> Iterator[Meaning]:
    """Describe the IDs added to a set, which grant rights, and those removed, which do not."""
    for verb, ids in (("gains", new - old), ("loses", old - new)):
        if ids:
            yield Meaning(f"{verb} {noun} {' '.join(map(str, sorted(ids)))}", verb == "gains")
