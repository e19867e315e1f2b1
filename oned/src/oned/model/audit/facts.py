"""Declares the facts that the audit trail compares: the named values that a row holds.

A fact is a value for JSON, an ``Account``, a set of either, or a ``Secret`` or ``Label``. An
object's facts come from its own row (``OF_OBJECTS``), and from rows of other tables
(``SIDE_TABLES``). To record something else, declare it here; no method needs to change.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass
from functools import cache, lru_cache
from typing import Any, NamedTuple

from oned.config.settings import ALWAYS_ENCRYPTED
from oned.model.access import acl
from oned.model.access.acl import ObjectType, Rule
from oned.model.accounts import denials, passwords, quotas, second_factors, vlans
from oned.model.accounts.disclosure import TOKEN_PASSWORD
from oned.model.accounts.groups import Group
from oned.model.accounts.users import LDAP_DRIVER, OIDC_DRIVER, User
from oned.model.audit.template_facts import FULL_DN, Facts, Secret, mappings, of_template
from oned.model.calls.call import Call
from oned.model.pools import differences, xml
from oned.model.pools.objects import MODELS, Kind, PoolObject
from oned.model.pools.paths import BodyFields
from oned.model.pools.reference_sets import REFERENCES
from oned.model.tables import attributes
from oned.model.tables.entry import Row
from oned.model.tables.table import Layout
from oned.template import Vector

_FIREWALL_ITEMS = (
    *("RULE_TYPE", "PROTOCOL", "RANGE", "ICMP_TYPE", "ICMPV6_TYPE"),
    *("IP", "SIZE", "NETWORK_ID"),
)
_RELATIONS = {"GROUP/USERS": ("group", "user"), "VDC/GROUPS": ("vdc", "group")}
"""The types of the owner and the members of each recorded set of references."""
_DEFAULT_QUOTAS = {
    quotas.USERS.defaults: "default_user_quota",
    quotas.GROUPS.defaults: "default_group_quota",
}
_CACHED_LENGTH_MAX = 8192
_IDENTITIES = {LDAP_DRIVER: FULL_DN, OIDC_DRIVER: re.compile(r"https?://[^#@/]++[^#]*+#.+")}
"""The form of a PASSWORD that names a person, by driver. Any other may be a password or a hash."""


class Account(NamedTuple):
    """Refers to a user or group. The record adds its name."""

    type: str
    id: int


@dataclass(frozen=True, slots=True, eq=False)
class _Password:  # noqa: PLW1641  # It is never hashed.
    """A stored password, which still compares equal after its conversion to a slow hash.

    Unlike a new password, the conversion keeps the user's ``stamp``.
    """

    stored: str
    stamp: str

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, _Password):
            return False
        has_other_form = passwords.is_slow_hash(self.stored) != passwords.is_slow_hash(other.stored)
        return self.stored == other.stored or (has_other_form and self.stamp == other.stamp)


def permissions(kind: Kind, row: Row) -> str | None:
    """Return an object's permissions in octal, or None if its kind has none."""
    reader = _permissions_reader(kind.type)
    return f"{reader.read(str(row[2]))[0].mode:03o}" if reader else None


@cache
def _permissions_reader(object_type: ObjectType) -> BodyFields | None:
    kind = MODELS[object_type].KIND
    return BodyFields(kind, "PERMISSIONS") if "PERMISSIONS" in kind.tags else None


def ownership(kind: Kind, row: Any) -> Facts:
    """Return the name of any object, and its owner, group and permissions if it has them."""
    if (mode := permissions(kind, row)) is None:
        return {"name": row[1]}
    return {
        "name": row[1],
        "owner": Account("user", row[3]),
        "group": Account("group", row[4]),
        "permissions": mode,
    }


def _secret_paths(call: Call, holder: PoolObject) -> tuple[str, ...]:
    """Return the attributes of an object that are known to be secret."""
    prefix = holder.KIND.setting_prefix
    listed = call.config.encrypted_attributes.get(prefix, ())
    return TOKEN_PASSWORD, *listed, *ALWAYS_ENCRYPTED.get(prefix, ())


def _identity(user: User) -> str | None:
    """Return the DN, or the issuer and subject, that an account is linked to; otherwise None."""
    form = _IDENTITIES.get(user.driver)
    return user.password if form and form.fullmatch(user.password) else None


def _of_user(call: Call, row: Row) -> Facts:
    user = User.parse(str(row[2]))
    secrets = {
        "password": _Password(user.password, user.stamp),
        "login_tokens": user.tokens,
        "second_factor_secret": second_factors.secret_of(user),
        "recovery_codes": user.factor.recovery,
    }
    return {
        "name": user.name,
        "groups": {Account("group", gid) for gid in user.groups},
        "group": Account("group", user.gid),
        "enabled": user.enabled,
        "suspended": user.is_suspended or None,
        "driver": user.driver,
        "identity": _identity(user),
        "second_factor": second_factors.has_one(user),
        **{name: Secret(value) for name, value in secrets.items() if value},
        **of_template(user.template, _secret_paths(call, user)),
    }


def _of_group(call: Call, row: Row) -> Facts:
    group = Group.parse(str(row[2]))
    mapping_keys = {name for name, _ in mappings(group.template)}
    return {
        "name": group.name,
        "admins": {Account("user", uid) for uid in group.admins},
        "users": {Account("user", uid) for uid in group.users.inline},
        **of_template(group.template, _secret_paths(call, group), mapping_keys),
    }


def _of_vdc(call: Call, row: Row) -> Facts:
    vdc: Any = MODELS[ObjectType.VDC].parse(str(row[2]))
    return {
        "name": vdc.name,
        "groups": {Account("group", gid) for gid in vdc.groups.inline},
        **{
            name: {
                f"{'all' if oid < 0 else oid} in zone {zone}" for zone, oid in getattr(vdc, name)
            }
            for name in ("clusters", *acl.IN_CLUSTERS.values())
        },
        **of_template(vdc.template, _secret_paths(call, vdc)),
    }


def _of_security_group(call: Call, row: Row) -> Facts:
    group = MODELS[ObjectType.SECGROUP].parse(str(row[2]))
    secrets = _secret_paths(call, group)
    items = [item for item in _FIREWALL_ITEMS if f"RULE/{item}" not in secrets]
    labels = of_template(group.template, secrets)
    for item in items:
        labels.pop(f"RULE/{item}", None)
    rules = {_rule_text(rule, items) for rule in group.template.vectors("RULE")}
    return {**ownership(group.KIND, row), "rules": rules, **labels}


def _rule_text(rule: Vector | dict[str, str], items: list[str]) -> str:
    """Return those of ``items`` that a rule has, as ``NAME=value`` with spaces between them."""
    return " ".join(f"{item}={rule[item]}" for item in items if item in rule)


def _of_acl_rule(_call: Call, row: Any) -> Facts:
    rule = Rule(*row[1:])
    if not rule.user & (acl.GROUP | acl.INDIVIDUAL):
        return {"rule": str(rule)}
    grantee = Account("group" if rule.user & acl.GROUP else "user", rule.user & acl.ID)
    return {"rule": str(rule), "grantee": grantee}


OF_OBJECTS: dict[str, Callable[[Call, Row], Facts]] = {
    "user": _of_user,
    "group": _of_group,
    "vdc": _of_vdc,
    "secgroup": _of_security_group,
    "acl": _of_acl_rule,
}
"""The types whose values are recorded. The others have only ``ownership``, and attribute names."""


def _of_quotas(row: Row) -> Facts:
    """Return the limits in a row of quotas, with names such as ``quota/DATASTORE/1/SIZE``.

    Every new VM rewrites such rows. Without the usage they repeat, so the result is cached.
    """
    body = differences.without_usage(str(row[1]))
    parse = _cached_limits if len(body) <= _CACHED_LENGTH_MAX else _limits
    return parse(_DEFAULT_QUOTAS.get(str(row[0]), "quota"), body)


def _limits(prefix: str, body: str) -> Facts:
    """Parse the limits that differ from the default. Their names begin with ``prefix``."""
    unset = quotas.USE_DEFAULT if prefix == "quota" else quotas.UNLIMITED
    return {
        "/".join(filter(None, (prefix, item, key, metric))): limit
        for item, limits_by_key in quotas.Quotas.parse(body).limits.items()
        for key, limits in limits_by_key.items()
        for metric, limit in limits.items()
        if limit != unset
    }


_cached_limits = lru_cache(maxsize=64)(_limits)


def _of_vlans(row: Row) -> Facts:
    rules = xml.Body(str(row[1])).repeated("RULE")
    return {"vlans": {_rule_text(rule, ["SCOPE", "ID", "VNTEMPLATE"]) for rule in rules}}


def _of_reference(row: Any) -> Facts:
    _, member_type = _RELATIONS[row[0]]
    return {f"{member_type}s": {Account(member_type, row[2])}}


def _of_denial(row: Row) -> Facts:
    """Return what a slave zone has revoked without its master. A token's hash is left out."""
    subject = row[1] if row[1] in (denials.ACCOUNT, denials.ALL_TOKENS) else "a token"
    return {"revoked_in_this_zone": {subject}}


class SideTable(NamedTuple):
    """A table whose rows hold facts about objects of another table.

    Attributes:
        subject: returns the type and ID of the object for a row's key, or None to ignore the row.
        facts: returns a row's facts, which the caller must not modify.
    """

    subject: Callable[[Call, Any], tuple[str, int] | None]
    facts: Callable[[Row], Facts]


SIDE_TABLES: dict[Layout, SideTable] = {
    quotas.USERS.table: SideTable(lambda _, key: ("user", key[0]), _of_quotas),
    quotas.GROUPS.table: SideTable(lambda _, key: ("group", key[0]), _of_quotas),
    vlans.RULES: SideTable(lambda _, key: ("group", key[0]), _of_vlans),
    denials.DENIALS: SideTable(lambda _, key: ("user", key[0]), _of_denial),
    attributes.ROWS: SideTable(
        lambda call, key: ("zone", call.zone_id) if key[0] in _DEFAULT_QUOTAS else None, _of_quotas
    ),
    REFERENCES: SideTable(
        lambda _, key: (_RELATIONS[key[0]][0], key[1]) if key[0] in _RELATIONS else None,
        _of_reference,
    ),
}
