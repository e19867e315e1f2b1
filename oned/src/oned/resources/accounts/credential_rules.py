"""Decides who may change an account's driver, password and tokens, whichever method does it.

The rules compare a user before and after a change, just before it is stored. Most of them keep the
user of a *provider* (LDAP or OpenID Connect) from obtaining a credential that would still work
after the provider has dropped them. Other accounts are local.

The same holds for a session from an expiring token, whatever its driver: it obtains no credential
of its user that would still work after the token has expired. A service such as FireEdge has this
limit only for a user who cannot have given it a password.
"""

from dataclasses import replace

from oned.model.accounts import delegation
from oned.model.accounts.users import LDAP_DRIVER, NEVER, LoginToken, User
from oned.model.calls.call import Call
from oned.model.calls.draft import WRITTEN, Draft
from oned.model.calls.failures import action_error, unauthorized

_SHORTENED = "The token expires with your other tokens. For a longer one, use your LDAP password"
_ENDS_WITH_SESSION = (
    "The token expires with the one that has created it. For a longer one, log in without a token"
)


def require_lasting_session(call: Call, uid: int, what: str) -> None:
    """Refuse to let an expiring token change ``what``, a credential of user ``uid``, if its own.

    Handlers call this before they compare anything, or the answer would confirm a guessed password.
    """
    if uid == call.caller.uid and call.caller.token_expires != NEVER:
        raise unauthorized(
            uid, f"An expiring token cannot change its user's {what}. Log in without a token"
        )


@WRITTEN.of(User)
def _enforce(draft: Draft, user: User) -> None:
    """Refuse a change of credentials that the caller may not make. New tokens may be shortened."""
    call = draft.call
    if (actor := call.peek(User, call.caller.uid)) is None:
        return
    before = None if draft.is_new(User, user.oid) else User.load(call.reader, user.oid)
    if reason := _login_refusal(call, actor, before, user):
        raise unauthorized(actor.oid, reason)
    known = {(token.token, token.expires) for token in before.tokens} if before else set()
    issued = [token for token in user.tokens if (token.token, token.expires) not in known]
    if not issued:
        return
    provider_end = _provider_end(call, actor, user) if actor.has_provider else NEVER
    limits = ((provider_end, _SHORTENED), (call.caller.token_expires, _ENDS_WITH_SESSION))
    if limit := min(((end, text) for end, text in limits if end != NEVER), default=None):
        _shorten(call, user, issued, *limit)


def _shorten(call: Call, user: User, issued: list[LoginToken], end: int, warning: str) -> None:
    """Make the user's ``issued`` tokens expire at ``end`` at the latest, and warn of a change."""
    for token in issued:
        if token.is_valid(end):
            user.tokens[user.tokens.index(token)] = replace(token, expires=end)
            call.warn(warning)


def _login_of(user: User) -> tuple[str, str]:
    """Return a user's driver and stored password. LDAP ignores the latter, so there it is ""."""
    return user.driver, "" if user.driver == LDAP_DRIVER else user.password


def _login_refusal(call: Call, actor: User, before: User | None, after: User) -> str:
    """Return why ``actor``, the caller, may not set the driver and password of ``after``, or "".

    ``before`` is the stored user, or None for a new one.
    """
    is_admin = call.caller.is_admin
    if before and _login_of(before) == _login_of(after):
        return ""
    if not delegation.may_set_driver(call.caller, after.driver):
        return f"Only group oneadmin may set the driver {after.driver}"
    if before and before.has_provider:
        relinks_another = after.has_provider and after.oid != actor.oid
        if not is_admin or (actor.has_provider and not relinks_another):
            return "Only a local user of group oneadmin may unlink this account from its provider"
    elif actor.has_provider and not (is_admin or after.has_provider):
        return (
            "Users of an identity provider cannot create local accounts or set their passwords."
            " Ask a user of group oneadmin"
        )
    return ""


def _provider_end(call: Call, actor: User, user: User) -> int:
    """Return the latest expiry of a token that ``actor``, a provider's user, may give to ``user``.

    That is ``NEVER`` if there is no limit. Raises ``Failure`` if ``actor`` may give none.

    A session that the provider has not verified must not prolong access. LDAP users still get
    tokens from it, as for one group, but those expire no later than their existing ones.
    """
    is_own = user.oid == actor.oid
    if not (is_own or call.caller.is_admin):
        raise unauthorized(actor.oid, "Users of an identity provider create only their own tokens")
    if call.caller.gets_tokens or not user.has_provider:
        return NEVER
    if actor.driver != LDAP_DRIVER:
        raise action_error("For a new token, log in to the console by single sign-on")
    now = call.now + round(call.clock_offsets().expiry)
    latest = max((token.expires for token in actor.tokens if token.expires != NEVER), default=0)
    if not is_own or latest <= now:
        raise action_error(
            "For a new token, use your LDAP password in the console or with 'oneuser token-create'"
        )
    return latest
