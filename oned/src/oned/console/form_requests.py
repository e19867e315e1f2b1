"""Bounds the work that pages cause when they send a form's requests again.

A *preview* shows what a form would do, and a *submit* carries it out: see ``submits``. A page
repeats either if it gets no answer in time, and a proxy may hide that the first request was given
up.
"""

import asyncio

from oned.api.channels.http_access import Refusal
from oned.console import submits
from oned.console.viewer import Viewer
from oned.console.views.base import Json
from oned.net.disconnects import Connection
from oned.transactions.shares import Shares

PREVIEWS_PER_USER = 8
"""More than the six connections of a browser, so that one browser never reaches the limit."""
PREVIEWS_MAX = 256


class FormRequests:
    """The previews and submits in progress on one server."""

    def __init__(self) -> None:
        self._previews = Shares(PREVIEWS_MAX, PREVIEWS_PER_USER)
        self._submits: dict[tuple[str, str], asyncio.Future[Json | None]] = {}

    async def preview(self, viewer: Viewer, filled: submits.Filled, connection: Connection) -> Json:
        """Return a form's preview. The current task is cancelled if ``connection`` closes.

        Raises:
            Refusal: too many previews are in progress. Pages retry its status.
        """
        if limit := self._previews.refusal(viewer.payer):
            viewer.services.metrics.reject("console_previews")
            raise Refusal(503, f"Too many forms are being checked: {limit}")
        with self._previews.holding(viewer.payer), viewer.services.disconnects.watch(connection):
            return await viewer.charged(submits.describe(viewer, filled))

    async def submit(self, viewer: Viewer, submit: submits.Submit, connection: Connection) -> Json:
        """Carry out a form, or wait for the result of the same submit if that is still running.

        Without waiting, each repeat of a slow submit would check the form and send its calls again.
        Only the wait ends if ``connection`` closes.
        """
        key = str(viewer.ticket), submit.key
        while running := self._submits.get(key):
            with viewer.services.disconnects.watch(connection):
                if shared_result := await asyncio.shield(running):
                    return shared_result
        self._submits[key] = asyncio.Future()
        result = None  # After an exception, a waiting repeat runs by itself.
        try:
            result = await submits.carry_out(viewer, submit)
        finally:
            self._submits.pop(key).set_result(result)
        return result
