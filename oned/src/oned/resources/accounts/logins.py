"""Login tokens, which stand in for a password, and may be limited in time or to one group.

In a federation, a slave zone forwards ``one.user.login`` to the master zone. ``credential_rules``
limits the tokens that expiring tokens, and users of LDAP and OpenID Connect, can create.
"""

from oned.model.access.permissions import Right
from oned.model.accounts import denials, disclosure, second_factors, users
from oned.model.accounts.users import LoginToken, User
from oned.model.calls.call import Call
from oned.model.calls.draft import save
from oned.model.calls.failures import action_error, not_found, wrong_parameter
from oned.model.calls.registry import Parameter, Registry, Type, integer, string
from oned.model.common import verbs
from oned.model.tables import at_rest
from oned.resources.accounts import revocations
from oned.resources.accounts.users import BODY_MAX
from oned.template.sizes import ceiling

TIME_MAX = {"ldap": 86400, "oidc": 86400, "saml": 86400}
"""Seconds that a login token may be valid, by driver; others have no bound."""

_LENGTH_MAX = 1024


def register(registry: Registry) -> None:
    """Register the API method ``one.user.login``."""
    registry.write(
        "one.user.login",
        _login,
        *(string("username"), string("token", secret=True), integer("valid_period")),
        Parameter("egid", Type.INT, default=users.NO_EGID),
        at_master=True,
        prepare=revocations.new_stamp,
        rights=verbs.needed(Right.MANAGE, User.KIND),
        summary="Make, keep or (period 0) delete a login token",
    )


def _login(call: Call, name: str, token: str, period: int, egid: int, *, prepared: str = "") -> str:
    """Handle ``one.user.login``: create or renew a user's token, and return it.

    ``period`` is the validity in seconds, and ``egid`` limits the token to one group. A period of 0
    revokes ``token``; if that is empty, it revokes all tokens and returns a space.

    A period of -1 means no expiry. For LDAP, OIDC and SAML users, the validity is cut to one day.
    ``prepared`` is the revocation's ID, if a slave zone has forwarded the call.
    """
    known = users.by_name(call.reader, name)
    if known is None:
        raise not_found(User.KIND.word, -1, "There is no user with this name")
    user = call.load_authorized(User, known.oid, Right.MANAGE)
    longest = TIME_MAX.get(user.driver)
    if longest is not None and (period > longest or period == users.NEVER):
        period = longest
    if period == 0:
        revocations.revoke(call, user, _subject(user, token), prepared)
    elif period > 0 or period == users.NEVER:
        # A denial that was applied later would delete the new token.
        token = _keep(call, denials.add_to(call.reader, user), token, period, egid)
        save(call, user)
    else:
        raise wrong_parameter("Wrong valid period for token", attribute="VALID_PERIOD")
    # OpenNebula answers nothing when all tokens are deleted, which its Python binding cannot read.
    return token or " "


def _subject(user: User, token: str) -> str:
    """Return the string that names ``token`` in a revocation, or all tokens if ``token`` is empty.

    Refuses a token that the user does not have, or that cannot be decrypted. It may be
    abbreviated, as ``info`` shows it.
    """
    token = disclosure.full_token(user, token)
    if token and all(it.token != token for it in user.tokens):
        if any(at_rest.is_sealed(known.token) for known in user.tokens):
            raise action_error(
                "Nothing was changed: the leader lacks the one_key that encrypted this user's"
                " tokens. Put that file back, or delete all of the user's tokens"
            )
        raise wrong_parameter("Could not find token", attribute="TOKEN")
    return denials.of_token(token) if token else denials.ALL_TOKENS


def _token_fault(call: Call, user: User, token: str) -> str | None:
    """Return why the text that a caller has chosen cannot be a token of ``user``, or None."""
    if len(token) > _LENGTH_MAX:
        return f"A token has {_LENGTH_MAX} characters at most"
    if disclosure.full_token(user, token) != token:
        return "An abbreviated token can only be deleted"
    minimum = call.config.min_password_length
    if len(token) < minimum and all(known.token != token for known in user.tokens):
        return f"A token needs {minimum} characters at least, as a password does"
    return None


def _keep(call: Call, user: User, token: str, period: int, egid: int) -> str:
    """Add or renew a token in ``user``, and return the token. The caller must save the user.

    An empty ``token`` is generated. ``period`` is the validity in seconds, and ``egid`` limits the
    token to one group. Without ``egid``, a renewed token keeps its group. Expired tokens may be
    deleted. Refuses a group that the caller may not grant, a token for all groups if the caller's
    groups differ from the user's, and too many or too long tokens.
    """
    caller = call.caller
    before = len(user.body())
    if egid == users.NO_EGID:
        egid = next((known.egid for known in user.tokens if known.token == token), egid)
    if egid != users.NO_EGID and not caller.is_admin:
        if egid not in user.groups or egid not in caller.groups:
            raise wrong_parameter("EGID is not in user group list", attribute="EGID")
    if egid != users.NO_EGID and egid not in user.groups:
        call.warn(f"The token works only once {user.name} is in the group {egid}")
    if egid == users.NO_EGID and user.groups != caller.groups:
        raise wrong_parameter(
            "Cannot create a full token with a specific group token: this session's groups differ"
            " from the user's. Name one group, or log in with the user's password"
        )
    if token and (fault := _token_fault(call, user, token)):
        raise wrong_parameter(fault, attribute="TOKEN")
    token = token or call.fresh
    now = call.now + round(call.clock_offsets().expiry)
    expires = users.NEVER if period == users.NEVER else now + period
    serial = fresh = revocations.new_stamp(call)
    for known in user.tokens:
        if (known.token, known.egid) == (token, egid) and known.is_valid(now):
            serial = known.serial  # Logins with this token stay valid.
    if second_factors.is_required(call.reader, user) and serial == fresh:
        serial = second_factors.VERIFIED + serial
    new = LoginToken(token, expires, egid, serial)
    # While the clock is not trusted, expired tokens are deleted only to make room.
    if not (user.add_token(new, now if call.is_time_sure() else 0) or user.add_token(new, now)):
        raise wrong_parameter("Max number of tokens limit reached.")
    if len(user.body()) > ceiling(before, BODY_MAX):
        raise wrong_parameter(
            f"A user has {BODY_MAX >> 10} KiB at most: delete a token, or shorten its template"
        )
    return token
