"""Hides the secrets in a user's XML body from callers who may not read them.

PASSWORD is the key of a service's tokens, and allows offline guessing; a login token is as good as
the password; TOKEN_PASSWORD signs the tokens of a user's virtual machines. The oneadmin group may
read these. Clients expect the elements PASSWORD and TOKEN, so they stay, but empty. A user's second
factor is hidden even from the oneadmin group.
"""

from __future__ import annotations

from oned.model.access.callers import Caller
from oned.model.accounts.second_factors import SUNSTONE_SECRETS, SUNSTONE_VECTORS
from oned.model.accounts.users import KIND
from oned.model.pools import xml
from oned.model.pools.paths import BodyFields, BodyPath
from oned.template import Template, Vector

TOKEN_PASSWORD = "TOKEN_PASSWORD"  # noqa: S105  # the name of an attribute

_PASSWORD = BodyFields(KIND, "PASSWORD")
_TOKENS = BodyPath(KIND, "LOGIN_TOKEN/TOKEN")
_SIGNING = BodyPath(KIND, f"TEMPLATE/{TOKEN_PASSWORD}")
_RECORDS = [BodyPath(KIND, it) for it in ("LOGIN_TOKEN/SERIAL", "STAMP", "DENIED", "SECOND_FACTOR")]
_SUNSTONE = {
    it: BodyPath(KIND, f"TEMPLATE/{'|'.join(SUNSTONE_VECTORS)}/{it}") for it in SUNSTONE_SECRETS
}
_MASK = "****"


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
    for name, path in _SUNSTONE.items():
        if path.may_be_in(body) and path.texts(body):
            body = path.rewrite(body, f"<{name}>{xml.cdata(_MASK)}</{name}>")
    return body


def shown(caller: Caller, oid: int, body: str) -> str:
    """Return the body of user ``oid`` without the secrets that ``caller`` may not read.

    The caller's right to see the user must already have been checked.
    """
    body = without_records(body)
    if oid != caller.uid or caller.restricted:  # Sunstone reads them with the user's own session.
        body = without_factors(body)
    if caller.is_admin:
        return body
    body = _PASSWORD.replace(body, f"<PASSWORD>{xml.cdata('')}</PASSWORD>")
    if oid == caller.uid and not caller.restricted:
        return body
    # OneFlow finds out from the token in its answer that a session is restricted to a group.
    known = f"<TOKEN>{xml.escape(caller.token)}</TOKEN>" if oid == caller.uid else ""
    body = _TOKENS.rewrite(body, "<TOKEN></TOKEN>", except_for=known)
    return _SIGNING.rewrite(body, "")


def shows_tokens_of_another(caller: Caller, oid: int, body: str) -> bool:
    """Return True if showing this body reveals another user's login tokens to the caller."""
    return caller.is_admin and oid != caller.uid and any(_TOKENS.texts(body))


def keep_hidden(caller: Caller, oid: int, old: Template, new: Template) -> None:
    """Restore hidden secrets from ``old`` in ``new``, the updated template of the user ``oid``.

    This covers second factors that are still masked, and a missing TOKEN_PASSWORD if the caller is
    neither that user nor an administrator. Otherwise a caller who sends back an edited template
    would erase them.
    """
    secret = old.get(TOKEN_PASSWORD)
    if secret and not caller.is_admin and oid != caller.uid and not new.get(TOKEN_PASSWORD):
        new.set(TOKEN_PASSWORD, secret)
    for name in SUNSTONE_VECTORS:
        vector = new.vector(name)
        stored = old.vector(name)
        if vector and stored:
            masked = [
                item for item in SUNSTONE_SECRETS if vector.get(item) == _MASK and item in stored
            ]
            if masked:
                new.remove(name)
                new.add(name, Vector({**vector, **{item: stored[item] for item in masked}}))
