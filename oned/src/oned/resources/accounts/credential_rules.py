"""Decides who may change an account's driver, password and tokens, whichever method does it.

The rules compare a user before and after a change, just before it is stored. Most of them keep the
user of a *provider* (LDAP or OpenID Connect) from obtaining a credential that would still work
after the provider has dropped them. Other accounts are *local*. An *administrator* is a member of
group oneadmin.
"""

from __future__ import annotations

from dataclasses import replace

from oned.model.accounts import delegation
from oned.model.accounts.users import LDAP_DRIVER, NEVER, LoginToken, User
from oned.model.calls.call import Call
from oned.model.calls.draft import WRITTEN, Draft
from oned.model.calls.failures import action_error, unauthorized

_SHORTENED = "The token expires with your other tokens. For a longer one, use your LDAP password"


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
    if issued and actor.has_provider:
        _limit_tokens(call, actor, user, issued)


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


def _limit_tokens(call: Call, actor: User, user: User, issued: list[LoginToken]) -> None:
    """Refuse or shorten the tokens that ``actor``, a provider's user, has just given to ``user``.

    A session that the provider has not verified must not prolong access. LDAP users still get
    tokens from it, as for one group, but those expire no later than their existing ones.
    """
    is_own = user.oid == actor.oid
    if not (is_own or call.caller.is_admin):
        raise unauthorized(actor.oid, "Users of an identity provider create only their own tokens")
    if call.caller.gets_tokens or not user.has_provider:
        return
    if actor.driver != LDAP_DRIVER:
        raise action_error("For a new token, log in to the console by single sign-on")
    now = call.now + round(call.clock_offsets().expiry)
    latest = max((token.expires for token in actor.tokens if token.expires != NEVER), default=0)
    if not is_own or latest <= now:
        raise action_error(
            "For a new token, use your LDAP password in the console or with 'oneuser token-create'"
        )
    for token in issued:
        if token.is_valid(latest):
            user.tokens[user.tokens.index(token)] = replace(token, expires=latest)
            call.warn(_SHORTENED)
