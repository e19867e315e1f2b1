"""Reports the VMs that should restart if their host fails, but could not."""

import asyncio
from collections.abc import Callable, Mapping
from functools import partial

from prometheus_client import CollectorRegistry, Gauge

from oned.fitness import problems
from oned.fitness.impairments import Finding
from oned.fitness.probe import Probe
from oned.resources.problems.affected import Affected, summarize
from oned.resources.reactions.fencing.forecast import Cause, Group
from oned.transactions.survival_watch import SurvivalWatch

INTERVAL_SECONDS = 2.0

_BECAUSE = {
    Cause.FENCING: "its host cannot be fenced",
    Cause.STORAGE: "it is not on shared storage",
    Cause.ZONE: "the zone may not restart it now",
    Cause.PLACEMENT: "no other host can take it",
}
"""The reasons without the names of hosts, since anyone may read a finding."""


class Survival(Probe[None]):
    """Refreshes the forecasts, and reports one finding for all blocked VMs."""

    name = "survival"

    def __init__(self, watch: SurvivalWatch, is_readable: Callable[[], bool]) -> None:
        self._watch = watch
        self._is_readable = is_readable
        self._judged = watch.forecasts
        self._findings: list[Finding] = []

    async def run(self) -> None:
        """Refresh the forecasts periodically, while the database is readable."""
        while True:
            if self._is_readable():
                await self._watch.refresh()
            await asyncio.sleep(INTERVAL_SECONDS)

    def judge(self, _peers: Mapping[str, None]) -> list[Finding]:
        """Return one finding if a VM is blocked; none on a follower."""
        if self._judged is not self._watch.forecasts:
            self._judged = self._watch.forecasts
            blocked = {
                oid: outlook
                for forecast in self._judged
                if forecast.counts[Group.BLOCKED]
                for oid, outlook in forecast.outlooks.items()
                if outlook.group is Group.BLOCKED
            }
            self._findings = []
            if blocked:
                because = ", and ".join(_BECAUSE[it] for it in blocked[min(blocked)].obstacles)
                text = f"would not restart if its host failed: {because}"
                vms = [Affected(problems.VM_BLOCKED, "vm", oid, text) for oid in sorted(blocked)]
                self._findings = [summarize(vms)]
        return self._findings if self._is_readable() else []

    def count(self, group: Group) -> int:
        """Return the number of running VMs in ``group`` on the watched hosts."""
        return sum(forecast.counts[group] for forecast in self._watch.forecasts)


def add_metrics(registry: CollectorRegistry, count: Callable[[Group], int] = lambda _: 0) -> None:
    """Register the gauge of the VMs' outlooks. Each scrape gets its values from ``count``."""
    gauge = Gauge(
        "oned_vms_outlook",
        "Running VMs with a restart policy, by what their host's failure would do: protected,"
        " recreated or blocked; 0 on a follower.",
        ["outlook"],
        registry=registry,
    )
    for group in Group:
        if group is not Group.UNPROTECTED:
            gauge.labels(group.value).set_function(partial(count, group))
