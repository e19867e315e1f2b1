"""Users: credentials, groups, login tokens."""

import hashlib
from dataclasses import dataclass, field
from typing import ClassVar, NamedTuple

from oned.model.access.acl import ObjectType
from oned.model.access.callers import ONEADMIN
from oned.model.pools import xml
from oned.model.pools.elements import ID, NAME, TEMPLATE, Element, flag, ids, number, quoted, text
from oned.model.pools.objects import Kind, PoolObject
from oned.model.tables import rows
from oned.model.tables.entry import Reader

CORE_DRIVER = "core"
LDAP_DRIVER = "ldap"
OIDC_DRIVER = "oidc"
WORKING_DRIVERS = frozenset({CORE_DRIVER, LDAP_DRIVER, OIDC_DRIVER, "server_cipher", "public"})
"""Users with any other driver can log in only with a token."""
TOKENS_MAX = 10
"""Login tokens a user may have at a time."""

SUSPENDED = "s"
"""Begins the stamp of a suspended user. Other stamps are hexadecimal."""

NO_EGID = -1
"""EGID of a token that stands for all groups of its user."""

NEVER = -1
"""Expiration of a token that does not expire."""


@dataclass(frozen=True, slots=True)
class LoginToken:
    """A token that logs its user in like the password does.

    Attributes:
        expires: seconds since the epoch, or ``NEVER``.
        egid: the one group the session is limited to, or ``NO_EGID``.
        serial: tells it from an earlier token with the same text. Clients do not see it.
    """

    token: str
    expires: int
    egid: int
    serial: str = ""

    def is_valid(self, now: float) -> bool:
        """Return True if the token has not expired at the time ``now``."""
        return self.expires == NEVER or now < self.expires

    def to_xml(self) -> str:
        serial = f"<SERIAL>{xml.escape(self.serial)}</SERIAL>" if self.serial else ""
        return (
            f"<LOGIN_TOKEN><TOKEN>{xml.escape(self.token)}</TOKEN>"
            f"<EXPIRATION_TIME>{self.expires}</EXPIRATION_TIME><EGID>{self.egid}</EGID>"
            f"{serial}</LOGIN_TOKEN>"
        )


def _read_tokens(body: xml.Body) -> list[LoginToken]:
    return [
        LoginToken(
            item["TOKEN"],
            int(item["EXPIRATION_TIME"]),
            int(item.get("EGID") or NO_EGID),
            item.get("SERIAL", ""),
        )
        for item in body.repeated("LOGIN_TOKEN")
    ]


class Factor(NamedTuple):
    """The second factor that was enrolled in the console: see ``second_factors``.

    Attributes:
        secret: in base32; empty if there is none.
        recovery: the digests of the unused recovery codes.
        step: the time step of the last code that any zone of a federation has taken.
    """

    secret: str = ""
    recovery: tuple[str, ...] = ()
    step: int = 0

    def to_xml(self) -> str:
        """Render the SECOND_FACTOR element, or "" if all fields are empty."""
        fields = {"secret": self.secret, "recovery": " ".join(self.recovery), "step": self.step}
        return xml.record("SECOND_FACTOR", fields) if any(self) else ""


def _read_factor(body: xml.Body) -> Factor:
    """Read the second factor from a user's XML; an empty one if there is none."""
    fields = body.fields("SECOND_FACTOR") or {}
    recovery = tuple(fields.get("RECOVERY", "").split())
    return Factor(fields.get("SECRET", ""), recovery, int(fields.get("STEP") or 0))


KIND = Kind(
    type=ObjectType.USER,
    root="USER",
    elements=(
        ID,
        number("gid"),
        ids("groups"),
        text("gname"),
        NAME,
        quoted("password"),
        quoted("driver", "AUTH_DRIVER", default=CORE_DRIVER),
        flag("enabled"),
        Element(
            "tokens",
            "LOGIN_TOKEN",
            lambda tokens: "".join([token.to_xml() for token in tokens]),
            _read_tokens,
            is_repeated=True,
            copy=list,
        ),
        TEMPLATE,
        Element(
            "stamp",
            "STAMP",
            lambda stamp: f"<STAMP>{xml.escape(stamp)}</STAMP>" if stamp else "",
            lambda body: body.text("STAMP"),
            is_immutable=True,
        ),
        Element(
            "denied",
            "DENIED",
            lambda noted: f"<DENIED>{xml.escape(' '.join(noted))}</DENIED>" if noted else "",
            lambda body: tuple(body.text("DENIED").split()),
            is_immutable=True,
        ),
        Element("factor", "SECOND_FACTOR", Factor.to_xml, _read_factor, is_immutable=True),
    ),
    same=(("uid", "oid"), ("uname", "name")),
    taken_by="USER",
    last_id=1,
    last_counts=True,
    shared=True,
)


@dataclass(slots=True, kw_only=True)
class User(PoolObject):
    """A user; its own owner. ``gid`` is the primary group and one of ``groups``.

    Attributes:
        stamp: changes with ``credentials``, and never repeats. Logins are valid for one stamp.
        denied: the IDs of the last ``denials`` that were applied.
        factor: its second factor. Clients see none of these three.
    """

    KIND: ClassVar[Kind] = KIND

    groups: set[int] = field(default_factory=set)
    password: str
    driver: str = CORE_DRIVER
    enabled: bool = True
    tokens: list[LoginToken] = field(default_factory=list)
    stamp: str = ""
    denied: tuple[str, ...] = ()
    factor: Factor = field(default_factory=Factor)

    @property
    def credentials(self) -> tuple[str, str, bool]:
        """The driver, password and enabled flag. Changing any of them ends the user's logins."""
        return self.driver, self.password, self.enabled

    @property
    def has_provider(self) -> bool:
        """Whether LDAP or OpenID Connect decides on the user's access. Never true of oneadmin."""
        return self.driver in (LDAP_DRIVER, OIDC_DRIVER) and self.oid != ONEADMIN

    @property
    def is_suspended(self) -> bool:
        """Whether the user is disabled only until their identity provider admits them again."""
        return not self.enabled and self.stamp.startswith(SUSPENDED)

    @property
    def is_locked_out(self) -> bool:
        """Whether the user is disabled until an administrator enables them."""
        return not (self.enabled or self.is_suspended)

    def admits(self, token: LoginToken) -> bool:
        """Return True if the user is enabled, and in the group that limits the token, if any."""
        return self.enabled and (token.egid == NO_EGID or token.egid in self.groups)

    def set_password(self, password: str) -> None:
        """Set the password, hashed if the auth driver is ``core``, and remove all login tokens."""
        self.password = stored_password(self.driver, password)
        self.tokens = []

    def add_group(self, gid: int) -> bool:
        """Add the user to a group. Return False if it is a member already."""
        if gid in self.groups:
            return False
        self.groups.add(gid)
        return True

    def add_token(self, token: LoginToken, now: float) -> bool:
        """Add or replace a token, drop the expired ones, and return True.

        Return False and change nothing if the user has ``TOKENS_MAX`` other valid tokens.
        """
        kept = [t for t in self.tokens if t.is_valid(now) and t.token != token.token]
        if len(kept) >= TOKENS_MAX:
            return False
        self.tokens = sorted([*kept, token], key=lambda each: each.token)
        return True

    def remove_token(self, token: str) -> bool:
        """Remove a login token, and return True if the user had it."""
        kept = [t for t in self.tokens if t.token != token]
        was_present = len(kept) != len(self.tokens)
        self.tokens = kept
        return was_present


def stored_password(driver: str, password: str) -> str:
    """Return the value to store as PASSWORD: a SHA-256 for ``core``, else the text unchanged."""
    if driver == CORE_DRIVER:
        return hashlib.sha256(password.encode()).hexdigest()
    return password


def body_of(reader: Reader, name: str) -> str | None:
    """Return the stored XML of the user called ``name``, or None."""
    matches = reader.rows(*rows.select(KIND.table, "body", "oid", by="name")(name))
    return str(matches[0][0]) if matches else None


def by_name(reader: Reader, name: str) -> User | None:
    body = body_of(reader, name)
    return User.parse(body) if body else None
