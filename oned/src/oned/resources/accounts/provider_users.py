"""Finds or creates the account of a person whom an OpenID Connect provider has verified.

An account belongs to an issuer and a subject, which its PASSWORD holds. A name decides nothing: a
provider may let its users choose theirs, or give one to somebody else later.

Only one request may complete a login attempt. That use is stored as a receipt: an idempotency key
of the user, with an integer result.
"""

import hashlib
from dataclasses import replace
from urllib.parse import quote

import msgspec
from msgspec import Struct

from oned.config.oidc import OidcSettings
from oned.model.access.callers import ONEADMIN
from oned.model.accounts import denials, users
from oned.model.accounts.groups import Group
from oned.model.accounts.users import OIDC_DRIVER, User
from oned.model.calls.call import Call
from oned.model.calls.failures import Code, Failure, wrong_parameter
from oned.model.calls.registry import WHOLE_REQUEST, Method, string
from oned.model.pools import names, objects, search
from oned.model.tables.entry import Reader
from oned.resources.accounts import directory_users, receipts
from oned.resources.accounts.directory_users import Account

MAPPING_KEY = "OIDC_GROUP"
"""The attribute of a group's template that names a group of the provider. It may be repeated."""

USED = "This answer of the provider was used already. Log in again"


class Person(Struct, frozen=True):
    """A verified person. ``name`` is for a new account, and ``gids`` are the mapped groups.

    With ``keeps_groups``, the provider manages no groups, and an existing account keeps its own.
    """

    identity: str
    name: str
    gids: frozenset[int]
    keeps_groups: bool = False

    def groups_for(self, user: User | None) -> frozenset[int]:
        """Return the groups that the person's account should have. None is a new account."""
        return frozenset(user.groups) if user and self.keeps_groups else self.gids


class NotEntitled(Failure):
    """The provider has verified a person, but their claims do not admit them to this cloud."""

    def __init__(self, text: str) -> None:
        super().__init__(Code.AUTHENTICATION, text)


def identity(issuer: str, subject: str) -> str:
    """Return the URL-quoted ``issuer#subject`` that an account stores as its PASSWORD.

    This is unambiguous, because an issuer contains no ``#``.
    """
    return quote(f"{issuer}#{subject}", safe=":/#@|=+")


def refusal(text: str) -> Failure:
    """Return an authentication failure with this text."""
    return Failure(Code.AUTHENTICATION, text)


def map_groups(reader: Reader, claimed: frozenset[str], default: str) -> frozenset[int]:
    """Return the IDs of the groups whose OIDC_GROUP is in ``claimed``, the provider's group names.

    Without a match, return the ID of the group named ``default``.

    Raises:
        NotEntitled: nothing matches, and the default group is missing or is oneadmin's.
    """

    def is_mapped(group: Group) -> bool:
        """Return True if the group's template names one of the claimed groups."""
        values = group.template.values(MAPPING_KEY)
        return any(isinstance(value, str) and value and value in claimed for value in values)

    if gids := frozenset(it.oid for it in search.matching(reader, Group, MAPPING_KEY, is_mapped)):
        return gids
    gid = objects.named(reader, Group.KIND, default) if default else None
    if gid is None or gid == ONEADMIN:
        raise NotEntitled("None of your groups may use this cloud. Ask its administrator")
    return frozenset({gid})


def account_name(claimed: str) -> str:
    """Return a provider's user name with the punctuation that names forbid percent-encoded."""
    return "".join(
        quote(character, safe="")
        if character.isprintable() and names.check_name(character, also_forbidden=" ")
        else character
        for character in claimed[: names.NAME_LENGTH_MAX + 1]
    )


def person_of(
    reader: Reader, settings: OidcSettings, who: str, name: str, claimed: frozenset[str]
) -> Person:
    """Return the person with the identity ``who``, given the provider's user and group names.

    Raises:
        NotEntitled: the person would have no group.
    """
    keeps_groups = not settings.groups_claim
    user = find(reader, who) if keeps_groups else None
    gids = frozenset(user.groups) if user else map_groups(reader, claimed, settings.default_group)
    return Person(who, account_name(name), gids, keeps_groups)


def find(reader: Reader, who: str) -> User | None:
    """Return the account with the identity ``who``, or None. oneadmin never matches.

    Revocations that are stored only in this zone are applied to the result.
    """

    def is_theirs(user: User) -> bool:
        """Return True if ``user`` has this OIDC identity and is not oneadmin."""
        return (user.driver, user.password) == (OIDC_DRIVER, who) and user.oid != ONEADMIN

    user = next(search.matching(reader, User, who, is_theirs), None)
    return user and denials.add_to(reader, user)


def check(reader: Reader, person: Person) -> User | None:
    """Return a person's existing account, or None if there is none yet but one can be created.

    Raises:
        Failure: the account is locked out, or the name for a new one is invalid or taken.
    """
    if user := find(reader, person.identity):
        if user.is_locked_out:
            raise refusal("Your account is disabled")
        return user
    if flaw := names.check_name(person.name, also_forbidden=" "):
        raise refusal(f"The provider gives you no valid user name. {flaw.reason}")
    if not person.name.isprintable():
        raise refusal("The provider gives you a user name with invisible characters")
    if users.body_of(reader, person.name):
        raise refusal(f"The name {person.name} belongs to another account. Ask an administrator")
    return None


def _synchronize(call: Call, encoded: str) -> bool:
    """Create or update the account of a ``Person`` in JSON. Return True if it changed."""
    try:
        person = msgspec.json.decode(encoded, type=Person)
    except msgspec.MsgspecError:
        raise wrong_parameter("This is no account of a provider's user") from None
    user = check(call.reader, person)
    account = Account(
        user.name if user else person.name, person.identity, person.groups_for(user), None
    )
    return directory_users.synchronize(call, account, OIDC_DRIVER)


SYNCHRONIZE = replace(
    Method.internal("sign-on", _synchronize),
    parameters=(string("person", most=WHOLE_REQUEST),),
    at_master=True,
)
"""The server's own method, which takes a ``Person`` as JSON."""


def is_spent(call: Call, uid: int, attempt: str, request: str) -> bool:
    """Return True if ``request`` has already used this login attempt, False if it is unused.

    Raises:
        Failure: another request has used the attempt, or it is too old to tell.
    """
    try:
        recorded = receipts.answer_to(call.reader, uid, attempt, call.now)
    except Failure:
        raise refusal(USED) from None
    if recorded not in (None, _number(request)):
        raise refusal(USED)
    return recorded is not None


def spend_sign_on(call: Call, uid: int, attempt: str, request: str) -> None:
    """Record that ``request`` has used a login attempt, so that it cannot be replayed.

    The record is one of the user's receipts. Refuses an attempt that another request has used.
    """
    call.load(User, uid)
    if not is_spent(call, uid, attempt, request):
        receipts.record(call, uid, attempt, _number(request))


def _number(request: str) -> int:
    """Hash a request to a 48-bit integer, which a receipt can store."""
    return int.from_bytes(hashlib.sha256(request.encode()).digest()[:6])
