"""Hides the secrets in a user's XML body from callers who may not read them.

PASSWORD is the key of a service's tokens, and allows offline guessing; a login token is as good as
the password; TOKEN_PASSWORD signs the tokens of a user's virtual machines. The oneadmin group may
read these. Clients expect the elements PASSWORD and TOKEN, so they stay, but empty. A user's second
factor is hidden even from the oneadmin group. A session from a token sees only the start of its
user's longer-lived tokens.
"""

from oned.model.access.callers import Caller
from oned.model.accounts.second_factors import SUNSTONE_SECRET_PATHS
from oned.model.accounts.users import KIND, NEVER, User
from oned.model.pools import markup, xml
from oned.model.pools.paths import BodyFields, BodyPath

TOKEN_PASSWORD = "TOKEN_PASSWORD"  # noqa: S105  # the name of an attribute

_PASSWORD = BodyFields(KIND, "PASSWORD")
_TOKENS = BodyPath(KIND, "LOGIN_TOKEN/TOKEN")
_LOGIN = BodyFields(KIND, "PASSWORD", "AUTH_DRIVER")
_LOGIN_TOKENS = BodyPath(KIND, "LOGIN_TOKEN")
_TOKEN = BodyPath(None, "TOKEN")
_EXPIRY = BodyPath(None, "EXPIRATION_TIME")
_SIGNING = BodyPath(KIND, f"TEMPLATE/{TOKEN_PASSWORD}")
_RECORDS = [BodyPath(KIND, it) for it in ("LOGIN_TOKEN/SERIAL", "STAMP", "DENIED", "SECOND_FACTOR")]
_SUNSTONE = [
    (path.rpartition("/")[2], BodyPath(KIND, f"TEMPLATE/{path}")) for path in SUNSTONE_SECRET_PATHS
]
MASK = "****"
_SHOWN_LENGTH = 7
_LONG_TOKEN_LENGTH = 32


def without_records(body: str) -> str:
    """Return a user's XML without SECOND_FACTOR, STAMP, DENIED and the tokens' SERIAL.

    These hold the web console's second factor and track revocations. OpenNebula's schema lacks
    them.
    """
    for path in _RECORDS:
        if path.may_be_in(body):
            body = path.rewrite(body, "")
    return body


def without_factors(body: str) -> str:
    """Return the body with the secrets of Sunstone's second factors masked.

    They are not removed, because Sunstone's pages for administrators show whether a user has one.
    """
    for name, path in _SUNSTONE:
        if path.may_be_in(body) and path.texts(body):
            body = path.rewrite(body, f"<{name}>{xml.cdata(MASK)}</{name}>")
    return body


def shown(caller: Caller, oid: int, body: str) -> str:
    """Return the body of user ``oid`` without the secrets that ``caller`` may not read.

    The caller's right to see the user must already have been checked.
    """
    body = without_records(body)
    if oid != caller.uid or caller.restricted:  # Sunstone reads them with the user's own session.
        body = without_factors(body)
    if oid == caller.uid and caller.token_expires != NEVER:
        body = _without_later_tokens(body, caller.token_expires)
    if caller.is_admin:
        return body
    body = _PASSWORD.replace(body, f"<PASSWORD>{xml.cdata('')}</PASSWORD>")
    if oid == caller.uid and not caller.restricted:
        return body
    # OneFlow finds out from the token in its answer that a session is restricted to a group.
    known = f"<TOKEN>{xml.escape(caller.token)}</TOKEN>" if oid == caller.uid else ""
    body = _TOKENS.rewrite(body, "<TOKEN></TOKEN>", except_for=known)
    return _SIGNING.rewrite(body, "")


def abbreviated(token: str) -> str:
    """Return the form of a token that suffices to delete it, but not to log in.

    That is its start and a mask, or "" for a token that is too short to show a part of it.
    """
    return token[:_SHOWN_LENGTH] + MASK if len(token) >= _LONG_TOKEN_LENGTH else ""


def full_token(user: User, text: str) -> str:
    """Return the one token of ``user`` that ``text`` abbreviates, or else ``text`` itself."""
    matches = [it.token for it in user.tokens if text and text in (it.token, abbreviated(it.token))]
    return matches[0] if len(matches) == 1 else text


def _without_later_tokens(body: str, expires: int) -> str:
    """Return a user's XML with the tokens abbreviated that are valid beyond ``expires``."""
    replacements = []
    for start, _, _, end in _LOGIN_TOKENS.spans(body):
        element = body[start:end]
        if (expiry := _EXPIRY.number(element)) == NEVER or expiry > expires:
            text = xml.escape(abbreviated(_TOKEN.text(element)))
            replacements.append((start, end, _TOKEN.replace(element, f"<TOKEN>{text}</TOKEN>")))
    return markup.spliced(body, replacements)


def audited_credentials(caller: Caller, oid: int, body: str) -> tuple[object, ...]:
    """Return the ID and secrets of user ``oid``, if showing them to the caller needs a record.

    Otherwise return (). Only administrators see another user's secrets. A service's key counts
    even in the caller's own account, because it acts as any user.
    """
    if not caller.is_admin:
        return ()
    password, driver = _LOGIN.read(body)
    if oid == caller.uid and driver != "server_cipher":
        return ()
    return oid, password, _SIGNING.text(body), *_TOKENS.texts(body)
