"""Console forms that reset a user's second factor, or make one mandatory for a group."""

from collections.abc import Iterator

from oned.console.forms.base import ApiCall, Form
from oned.console.forms.fields import Field
from oned.model.accounts.second_factors import REQUIRED
from oned.model.common.verbs import APPEND
from oned.template import types


class Reset(Form):
    NAME = "user-factor-reset"
    TITLE = "Reset second factor"
    WARNING = (
        "This ends the user's console logins. Their password is enough for the next one, also in"
        " Sunstone. If a group requires a second factor, they then set up a new one."
    )

    def call(self) -> ApiCall:
        """Build the call that removes the user's second factor."""
        return ApiCall("one.user.resetfactor", self.id)


class Requirement(Form):
    NAME = "group-factor"
    TITLE = "Set login rule"

    def fields(self) -> Iterator[Field]:
        """Ask whether the group's members need a second factor, prefilled with the setting."""
        current = self.viewer.document("one.group.info", self.id).findtext(
            f"TEMPLATE/{REQUIRED}", ""
        )
        default = types.BOOLEAN.format(types.BOOLEAN.read(current, default=False))
        hint = (
            "Members without one set it up at their next login. The API then refuses their"
            " passwords and their present tokens: they create new tokens in the console."
        )
        yield Field(REQUIRED, "Members need a second factor", types.BOOLEAN, default, hint)

    def call(self) -> ApiCall:
        """Build the call that turns the group's second-factor requirement on or off."""
        value = types.BOOLEAN.format(self.flag(REQUIRED))
        return ApiCall("one.group.update", self.id, f"{REQUIRED} = {value}", APPEND)
