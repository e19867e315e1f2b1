"""Polls an idle zone, to find out cheaply whether it needs a reconciliation."""

from collections.abc import Callable, Mapping
from datetime import datetime

from onezone_operator.handlers.memory import ZoneMemory
from onezone_operator.handlers.reads import Reads
from onezone_operator.models.observed import ObservedZone, ServerReport
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.idleness import essence, find_next_turn, is_same_at
from onezone_operator.reconcile.steps import Step
from onezone_operator.zone.interface import ZoneApi


class Poll:
    """Compares the present with the reconciliation that found a zone idle."""

    def __init__(
        self,
        zone: OneZone,
        observed: ObservedZone,
        step: Step,
        *,
        reads: Reads,
        zone_api: ZoneApi,
        memory: ZoneMemory,
        clock: Callable[[], datetime],
    ) -> None:
        """Remember a reconciliation: its facts, its ``step``, and the ``reads`` behind the facts.

        The servers' reports are not among ``reads``, because they never repeat exactly.
        """
        self._reads = reads
        self._zone_api = zone_api
        self._memory = memory
        self._clock = clock
        self._since = clock()
        self._until = find_next_turn(zone, self._since)
        self._addresses = server_addresses(observed)
        self._essences = _essences(observed.reports)
        self._planned: tuple[OneZone, ObservedZone, Step] | None = zone, observed, step

    async def is_idle(self) -> bool:
        """Return True if nothing has changed or falls due, and it is not yet the zone's turn.

        Servers that do not answer are noted in the zone's memory.
        """
        if not self._since <= self._clock() < self._until:
            return False
        # The servers come first: a repeated call to a dead leader would take its whole timeout.
        reports = await self._zone_api.read_reports(self._addresses)
        silent = {address for name, address in self._addresses.items() if name not in reports}
        self._memory.note_silence(silent, self._clock())
        if _essences(reports) != self._essences or not await self._reads.are_unchanged():
            return False
        # Look ahead only now, because an event often ends the idleness before the first poll.
        planned, self._planned = self._planned, None
        return planned is None or is_same_at(*planned, self._until)


def server_addresses(observed: ObservedZone) -> dict[str, str]:
    """Return the IP address of each server's pod that has one, by name."""
    return {pod.name: pod.address for pod in observed.pods if pod.address is not None}


def _essences(reports: Mapping[str, ServerReport]) -> dict[str, ServerReport]:
    return {name: essence(report) for name, report in reports.items()}
