"""Console forms that add, test and remove the receivers of notifications."""

from collections.abc import Iterator

from oned.console.forms.base import ApiCall, Form
from oned.console.forms.fields import Field
from oned.template import types


class _OfReceiver(Form):
    """A form about the receiver that the answer NAME names."""

    REHEARSES = False

    def fields(self) -> Iterator[Field]:
        yield Field("NAME", "Name", default=self.typed.get("NAME", ""), control="hidden")

    async def load(self) -> None:
        """Raise ``Failure`` unless the user may manage receivers."""
        self.viewer.read("one.zone.receivers", self.viewer.services.zone_id)


class Add(_OfReceiver):
    NAME = "zone-receiver-add"
    TITLE = "Add receiver"

    def fields(self) -> Iterator[Field]:
        yield Field("NAME", "Name", is_required=True, hint="A name that is in use is replaced")
        yield Field(
            "URL",
            "URL",
            is_required=True,
            control="password",
            hint="A webhook, or mailtos://user:password@smtp.example.org?to=ops@example.org",
        )
        yield Field(
            "HEARTBEAT",
            "Heartbeat",
            types.BOOLEAN,
            default="NO",
            hint="Send no messages, but request the URL once a minute",
        )

    def call(self) -> ApiCall:
        """Build the call that tests the URL, and stores it."""
        answers = self.values["NAME"], self.values["URL"], self.flag("HEARTBEAT")
        return ApiCall("one.zone.setreceiver", self.viewer.services.zone_id, *answers)

    def notes(self) -> list[str]:
        return ["The URL is stored only if it accepts a test, and is never shown again."]


class Test(_OfReceiver):
    NAME = "zone-receiver-test"
    TITLE = "Send a test"

    def notes(self) -> list[str]:
        return ["The leader sends it, and waits up to 30 seconds for the receiver."]

    def call(self) -> ApiCall:
        return ApiCall("one.zone.testreceiver", self.viewer.services.zone_id, self.values["NAME"])


class Remove(_OfReceiver):
    NAME = "zone-receiver-remove"
    TITLE = "Remove receiver"
    WARNING = "It gets no further messages or heartbeats."

    def call(self) -> ApiCall:
        return ApiCall("one.zone.delreceiver", self.viewer.services.zone_id, self.values["NAME"])
