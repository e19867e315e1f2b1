"""Second factors: who has one, who needs one, and which codes are right.

A factor is a TOTP secret (RFC 6238). The console keeps its own in the user's row, where no client
sees it; Sunstone keeps one in the user's template. The console's comes first, since a token is
enough to write the template.

With either, the API refuses the user's password, and takes a login token instead. The accounts of
machines, oneadmin and serveradmin, are exempt: servers, backups and the operator cannot give a
code. So oneadmin gets no factor, which would only seem to protect it.
"""

import base64
import hashlib
import hmac
import re

from cryptography.hazmat.primitives.hashes import SHA1
from cryptography.hazmat.primitives.twofactor.totp import TOTP

from oned.fitness.clocks import is_future
from oned.model.access.callers import ONEADMIN
from oned.model.accounts import services
from oned.model.accounts.groups import Group
from oned.model.accounts.users import LoginToken, User
from oned.model.pools.encryption import AttributeCipher
from oned.model.tables.entry import Reader
from oned.template import Template, types

REQUIRED = "REQUIRE_SECOND_FACTOR"
"""The attribute of a group."""

SUNSTONE_VECTORS = ("SUNSTONE", "FIREEDGE")
"""In the order in which FireEdge looks at them."""
SUNSTONE_SECRET = "TWO_FACTOR_AUTH_SECRET"  # noqa: S105  # the name of an attribute
SUNSTONE_SECRETS = (SUNSTONE_SECRET, f"TMP_{SUNSTONE_SECRET}")
"""The second is there during an enrolment."""
WEBAUTHN = "WEBAUTHN_CREDENTIALS"
SUNSTONE_ITEMS = (*SUNSTONE_SECRETS, WEBAUTHN)
SUNSTONE_PATHS = tuple(
    f"{vector}/{item}" for vector in SUNSTONE_VECTORS for item in (SUNSTONE_SECRET, WEBAUTHN)
)
"""Where a user's template holds enrolled factors."""
SUNSTONE_SECRET_PATHS = (
    *(f"{vector}/{item}" for vector in SUNSTONE_VECTORS for item in SUNSTONE_SECRETS),
    *SUNSTONE_SECRETS,
)
"""Where it may hold their secrets. Sunstone's form for SSH keys copies them to the top level."""

VERIFIED = "v"
"""Begins the serial of a token that was made while a group of its user required a factor."""

NOT_FOR_ONEADMIN = (
    "oneadmin cannot have a second factor, because the servers log in with its password. Create a"
    " user for yourself in the group oneadmin, and set one up there"
)

STEP_SECONDS = 30
DIGITS = 6
RECOVERY_CODES = 10

_BASE32 = re.compile("[A-Z2-7]{8,256}")
_NO_WEBAUTHN = re.compile(r"""\s*(\{\s*(['"]cs['"]\s*:\s*\[\s*\]\s*)?\}\s*)?""")


def _in_sunstone(user: User, item: str) -> str:
    """Return ``item`` from the user's SUNSTONE vector, or else from FIREEDGE, or else ""."""
    vectors = (user.template.vector(name) for name in SUNSTONE_VECTORS)
    return next((vector[item] for vector in vectors if vector and vector.get(item)), "")


def is_factor(text: str) -> bool:
    """Return True if one of Sunstone's items is neither blank nor an empty list of keys."""
    return not _NO_WEBAUTHN.fullmatch(text)


def has_one(user: User) -> bool:
    """Whether a user has a factor of any kind, even one that cannot be checked here."""
    return bool(
        user.factor.secret
        or _in_sunstone(user, SUNSTONE_SECRET)
        or is_factor(_in_sunstone(user, WEBAUTHN))
    )


def secret_of(user: User, cipher: AttributeCipher | None = None) -> str:
    """Return the user's TOTP secret, decrypted if ``cipher`` can do so; "" if there is none.

    USER_ENCRYPTED_ATTR may cause Sunstone's secret to be stored encrypted.
    """
    secret = user.factor.secret or _in_sunstone(user, SUNSTONE_SECRET)
    return (cipher and cipher.open(secret)) or secret


def generator(secret: str) -> TOTP | None:
    """Return the TOTP generator for a secret, or None unless it has 8 to 256 base32 characters."""
    letters = secret.replace(" ", "").rstrip("=").upper()
    if not _BASE32.fullmatch(letters):
        return None
    key = base64.b32decode(letters + "A" * (-len(letters) % 8))[: len(letters) * 5 // 8]
    # Authenticator apps know only SHA-1, and FireEdge's keys have 80 bits.
    return TOTP(key, DIGITS, SHA1(), STEP_SECONDS, enforce_key_length=False)  # noqa: S303


def step_of(secret: str, code: str, now: int, *other_times: int) -> int:
    """Verify a TOTP code. Return the number of its 30-second time step, or 0 if it is wrong.

    The steps at ``now`` and ``other_times`` are tried, and their neighbours, since clocks may
    differ.
    """
    if totp := generator(secret):
        times = (now, *other_times)
        for step in (time // STEP_SECONDS + offset for time in times for offset in (1, 0, -1)):
            if hmac.compare_digest(totp.generate(step * STEP_SECONDS), _plain(code)):
                return step
    return 0


def is_used(step: int, last_step: int) -> bool:
    """Return True if a code's time step is not after the last accepted one, so it is a replay.

    A ``last_step`` far in the future is ignored: a wrong date must not lock the user out.
    """
    return step <= last_step and not is_future(last_step * STEP_SECONDS, step * STEP_SECONDS)


def digest(recovery_code: str) -> str:
    """Return the SHA-256 hash that is stored for a recovery code.

    Its 80 random bits need no slow hash.
    """
    return hashlib.sha256(_plain(recovery_code)).hexdigest()


def _plain(code: str) -> bytes:
    """Normalize a typed code to lower-case bytes without whitespace and hyphens."""
    return re.sub(r"[\s-]", "", code).lower().encode()


def is_required_by(group: Template) -> bool:
    """Return True if a group's template requires a second factor of its members."""
    return types.BOOLEAN.read(group.get(REQUIRED), default=False)


def is_required(reader: Reader, user: User) -> bool:
    """Whether one of the user's groups requires a factor. Never true of a machine's account."""
    if _is_machines(user):
        return False
    return any(is_required_by(it.template) for it in Group.load_all(reader, user.groups))


def _is_machines(user: User) -> bool:
    return user.oid == ONEADMIN or user.name == services.NAME


def is_asked(reader: Reader, user: User) -> bool:
    """Return True if a console login needs a code: the user has a factor, or a group requires
    one.
    """
    return has_one(user) or is_required(reader, user)


def needs_token(reader: Reader, user: User) -> bool:
    """Return True if the API refuses this user's password, because of a second factor."""
    return not _is_machines(user) and is_asked(reader, user)


def is_verified(token: LoginToken) -> bool:
    """Return True if the login token is marked as satisfying a required second factor.

    A token gets the mark if a factor was required when it was issued. While one is required, the
    API refuses tokens without the mark, since the password alone may have obtained them.
    """
    return token.serial.startswith(VERIFIED)
