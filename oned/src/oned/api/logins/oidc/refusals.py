"""Describes a refused sign-on for the administrator: who it was, and what would admit them.

The provider, and often its users, choose the texts in claims. So commands consist of printable
ASCII without double quotes or backslashes. They then mean the same to a shell whether they are
copied from a line of JSON or from its decoded value, which is not true of ``shlex.quote``.
"""

import hashlib
import re
from collections.abc import Iterator
from contextlib import suppress

from oned.api.logins.oidc import claims
from oned.api.logins.oidc.claims import Claims, Rejected
from oned.base.printable import one_line
from oned.config.oidc import OidcSettings
from oned.model.access.callers import ONEADMIN
from oned.model.accounts import users
from oned.model.accounts.groups import Group
from oned.model.calls.failures import Failure
from oned.model.pools import objects
from oned.model.tables.entry import Reader
from oned.resources.accounts import provider_users
from oned.resources.accounts.provider_users import MAPPING_KEY

_Facts = dict[str, str | list[str]]

_TEXT_MAX = 1024
"""Characters of a name, or of a command that maps a group."""

_LIST_MAX = 8192
"""Characters of a list: enough for the 200 group IDs that Entra ID sends at most."""

_COMMANDS_MAX = 16
_DEPTH_MAX = 3
"""Levels of nested claims that are listed, as in Keycloak's ``resource_access.CLIENT.roles``."""

_PLAIN_NAME = re.compile(r"[A-Za-z][A-Za-z0-9_.@-]{0,127}")
"""A valid name that needs no quotes, and that no command takes for an option or an ID."""

_SPECIAL = re.compile(r"[^A-Za-z0-9_.@:/-]")
_SPECIAL_IN_XML = re.compile(r"[^A-Za-z0-9_.@:/=, -]")
_DRIVERS_OF_PEOPLE = (users.CORE_DRIVER, users.LDAP_DRIVER, users.OIDC_DRIVER, "public")


def describe(reader: Reader, settings: OidcSettings, verified: Claims) -> _Facts:
    """Return the fields for the log line and the audit record of a refused sign-on.

    Control characters are escaped. Of the claims that no setting refers to, only names are given.
    """
    groups: list[str] = []
    with suppress(Rejected):
        groups = sorted(claims.groups(verified, settings))
    name = claims.value_of(verified, settings.user_claim)
    facts: _Facts = {
        "subject": verified["sub"],
        "name": one_line(name)[:_TEXT_MAX] if isinstance(name, str) else "",
        "groups": _listed(groups),
        "claims": _listed(sorted(_claim_names(verified, _DEPTH_MAX))),
    }
    with suppress(Rejected):
        if not claims.has_required(verified, settings):
            received = _listed(claims.texts_of(verified, settings.requirement[0]))
            return facts | {"required_claim": settings.required_claim, "received": received}
    if groups and not _is_any_mapped(reader, frozenset(groups)):
        commands = (_map_command(reader, group) for group in groups[:_COMMANDS_MAX])
        facts["map_commands"] = [command for command in commands if command]
    identity = provider_users.identity(settings.issuer, verified["sub"])
    if provider_users.find(reader, identity) is None:
        account = provider_users.account_name(claims.user_name(verified, settings))
        facts |= _account_commands(reader, settings, identity, account)
    return facts


def for_page(facts: _Facts) -> str:
    """Return a sentence that tells the refused person their own subject, name and groups.

    It has no command: an administrator must not run one that the person has passed on.
    """
    groups = ", ".join(facts["groups"]) or "none"
    name = facts["name"] or "none"
    return f"Your subject at the provider: {facts['subject']}; name: {name}; groups: {groups}"


def _listed(texts: list[str]) -> list[str]:
    """Return the escaped texts that fit into ``_LIST_MAX``, and a count of any others."""
    shown: list[str] = []
    size = 0
    for text in map(one_line, texts):
        size += len(text) + 1
        if size > _LIST_MAX:
            return [*shown, f"({len(texts) - len(shown)} more)"]
        shown.append(text)
    return shown


def _claim_names(members: Claims, depth: int) -> Iterator[str]:
    """Yield the claims' names, with dotted paths of up to ``depth`` steps for nested ones."""
    for name, value in members.items():
        if value and isinstance(value, dict) and depth > 1:
            yield from (f"{name}.{inner}" for inner in _claim_names(value, depth - 1))
        else:
            yield name


def _account_commands(reader: Reader, settings: OidcSettings, identity: str, name: str) -> _Facts:
    """Return the commands that create or link an account for a person who has none.

    The result is empty if a sign-on can create the account. Linking is never proposed for oneadmin
    or a service's account. ``identity`` is percent-encoded, so it contains no quote.
    """
    is_free = _is_free(reader, identity, name)
    if is_free and (settings.groups_claim or settings.default_group):
        return {}
    new_name = name if is_free and _PLAIN_NAME.fullmatch(name) else _unique_name(name, identity)
    facts: _Facts = {"create_command": f"oneuser create {new_name} '{identity}' --driver oidc"}
    user = users.by_name(reader, one_line(name))
    if user and user.oid != ONEADMIN and user.driver in _DRIVERS_OF_PEOPLE:
        account = user.name if _PLAIN_NAME.fullmatch(user.name) else user.oid
        rights = "its rights as an ADMINISTRATOR" if ONEADMIN in user.groups else "its rights"
        facts["link_command"] = f"oneuser chauth {account} oidc '{identity}'"
        facts["warning"] = (
            f"Linking trusts this person with the account {account}, its objects and {rights}."
            " A name proves nothing: first confirm the subject with the owner of the account"
        )
    return facts


def _is_free(reader: Reader, identity: str, name: str) -> bool:
    """Return True if ``name`` is valid for a new account, and no other account has it."""
    with suppress(Failure):
        return not provider_users.check(reader, provider_users.Person(identity, name, frozenset()))
    return False


def _map_command(reader: Reader, claimed: str) -> str:
    """Return the command that maps a provider's group to the local group named after it.

    The command creates that group, or else keeps its other mappings. It never names oneadmin's.
    Returns "" if the name cannot be a template's value, or the command would be too long.
    """
    if not (claimed.strip() and claimed.isprintable() and len(claimed) <= _TEXT_MAX):
        return ""
    name = claimed.removeprefix("/")
    if not _PLAIN_NAME.fullmatch(name) or objects.named(reader, Group.KIND, name) == ONEADMIN:
        name = _unique_name(name, claimed)
    gid = objects.named(reader, Group.KIND, name)
    group = None if gid is None else Group.load(reader, gid)
    template = _mapping([*_mapped_by(group), claimed] if group else [claimed])
    creation = "" if group else f"onegroup create {name} && "
    command = f"{creation}echo '{template}' | onegroup update {name} --append"
    return command if len(command) <= _TEXT_MAX else ""


def _is_any_mapped(reader: Reader, claimed: frozenset[str]) -> bool:
    with suppress(Failure):
        return bool(provider_users.map_groups(reader, claimed, ""))
    return False


def _mapped_by(group: Group) -> list[str]:
    """Return the provider's groups that a local group's template names."""
    values = group.template.values(MAPPING_KEY)
    return [value for value in values if value and isinstance(value, str)]


def _mapping(values: list[str]) -> str:
    """Return a template that maps these groups: as text, or as XML if a value would need quotes."""
    if not any(map(_SPECIAL.search, values)):
        return " ".join(f"{MAPPING_KEY}={value}" for value in values)
    escaped = (_SPECIAL_IN_XML.sub(lambda match: f"&#{ord(match[0])};", text) for text in values)
    elements = "".join(f"<{MAPPING_KEY}>{text}</{MAPPING_KEY}>" for text in escaped)
    return f"<TEMPLATE>{elements}</TEMPLATE>"


def _unique_name(text: str, owner: str) -> str:
    """Return a plain name that resembles ``text``, and ends in a short hash of ``owner``."""
    words = re.findall("[A-Za-z][A-Za-z0-9]*", text[:64]) or ["sso"]
    return "-".join([*words, hashlib.sha256(owner.encode()).hexdigest()[:6]])
