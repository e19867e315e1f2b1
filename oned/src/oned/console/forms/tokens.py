"""Console forms that create and revoke API login tokens.

Users need a token for the API if they have no password, or have a second factor.
"""

from collections.abc import Iterator

from oned.console.forms.base import ApiCall, Form
from oned.console.forms.fields import Field, Option, Refused
from oned.console.views.account import token_id
from oned.model.access.permissions import Right
from oned.model.accounts import denials
from oned.model.accounts.users import NEVER, User
from oned.model.calls.failures import action_error
from oned.resources.accounts.logins import TIME_MAX
from oned.template import types

_DAY = 86400
_PERIODS = {
    _DAY: "1 day",
    3600: "1 hour",
    30 * _DAY: "30 days",
    365 * _DAY: "1 year",
    NEVER: "No limit",
}
_TOKEN = types.Pattern("[0-9a-f]{64}", "64 hexadecimal digits")


class NewToken(Form):
    """Creates a login token. The page generates it, and so has it even if the answer is lost."""

    NAME = "user-token"
    TITLE = "Create token"
    REHEARSES = False

    def fields(self) -> Iterator[Field]:
        """Yield a field for the token's lifetime, and a hidden one for the browser-generated token.

        Only lifetimes that the user's authentication driver allows are offered.
        """
        longest = TIME_MAX.get(self.viewer.call().load(User, self.viewer.uid).driver)
        options = [
            Option(str(seconds), label)
            for seconds, label in _PERIODS.items()
            if longest is None or 0 < seconds <= longest
        ]
        yield Field("VALID_PERIOD", "Valid for", is_required=True, options=options)
        yield Field("TOKEN", "The token", _TOKEN, is_required=True, control="hidden")

    def call(self) -> ApiCall:
        """Build the call that stores the token. Raise ``Refused`` for an unknown lifetime."""
        if (period := self.number("VALID_PERIOD")) not in _PERIODS:
            raise Refused("VALID_PERIOD", "Choose one of the periods")
        return ApiCall("one.user.login", self.viewer.caller.uname, self.values["TOKEN"], period)

    def notes(self) -> list[str]:
        """Return a note if the new token cannot outlast the login's own."""
        if self.viewer.caller.token_expires == NEVER:
            return []
        return ["It expires no later than the token with which you have logged in."]


class _Revocation(Form):
    """Base of the forms that revoke tokens of the user ``id``, where -1 stands for the viewer."""

    user: User

    async def load(self) -> None:
        """Load the user into ``self.user``. Raise ``Failure`` without the right to manage them."""
        call = self.viewer.call()
        uid = self.viewer.uid if self.id < 0 else self.id
        self.user = denials.add_to(call.reader, call.load_authorized(User, uid, Right.MANAGE))


class RevokeToken(_Revocation):
    """Revokes the token whose ``token_id`` is ``item``. The page never has the token itself."""

    NAME = "user-token-revoke"
    TITLE = "Revoke token"
    WARNING = (
        "Programs can no longer use this token, and console logins that began with it end. Other"
        " tokens that were created with it stay valid."
    )

    def call(self) -> ApiCall:
        """Build the call that deletes the token. Raise ``Failure`` if it is no longer as shown."""
        for token in self.user.tokens:
            if token_id(token) == self.item:
                return ApiCall("one.user.login", self.user.name, token.token, 0)
        raise action_error("This token has been revoked or renewed meanwhile")


class RevokeTokens(_Revocation):
    NAME = "user-tokens-delete"
    TITLE = "Revoke all tokens"
    WARNING = "Programs can no longer use these tokens, and console logins that began with one end."

    def call(self) -> ApiCall:
        """Build the call that deletes all of the user's tokens."""
        return ApiCall("one.user.login", self.user.name, "", 0)
