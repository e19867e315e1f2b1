"""Reads the gateways that a host runs, so that a restored zone keeps those that it lacks."""

from collections.abc import Awaitable, Callable

import msgspec

from oned.agent.protocol import Query, Result
from oned.agent.protocol.gateways import Surveyed, SurveyGateways
from oned.controller.drivers.interface import Unreachable
from oned.resources.zone.restores import gateways
from oned.transactions.changes import Changes

PAGES_MAX = 1024


async def compare(
    changes: Changes, host: str, ask: Callable[[Query], Awaitable[Result]], *, notes_empty: bool
) -> None:
    """Store how a host's gateways differ, unless that is done. Raise ``Unreachable`` on failure.

    A host without gateways costs an entry only with ``notes_empty``. That is needed before it is
    sent any, which a later survey would take for those of another history.
    """
    after = -1
    for _ in range(PAGES_MAX):
        if not gateways.awaits_survey(changes.services.database.reader, host):
            return
        result = await ask(SurveyGateways(query="survey-gateways", after=after))
        if result["outcome"] != "done":
            raise Unreachable(result.get("message", ""))
        try:
            page = msgspec.convert(result.get("details", {}), Surveyed)["gateways"]
        except msgspec.ValidationError as error:
            raise Unreachable(f"the answer of {host} is malformed: {error}") from None
        if page or after >= 0 or notes_empty:
            await changes.decide(gateways.take_in, host, page, not page)
        if not page:
            return
        after = page[-1]["id"]
    raise Unreachable(f"{host} reports too many gateways")
