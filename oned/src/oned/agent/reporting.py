"""Produces the reports that tell the leader about a host's capacity, domains and problems."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Callable
from contextlib import suppress
from posixpath import basename

from oned.agent import storage
from oned.agent.errors import Failed, Stalled, Unavailable
from oned.agent.execution.attempt import clock
from oned.agent.execution.leader_token import LeaderToken
from oned.agent.execution.mounts import SPACE_SECONDS, Mounts
from oned.agent.facets.tpms import TPMS
from oned.agent.gateways.reconciler import Reconciler
from oned.agent.guests import halts, variables
from oned.agent.guests.watch import DomainWatch
from oned.agent.network.firewall import Restorer
from oned.agent.protocol import Measure, Report, Result
from oned.agent.storage import directories

_WATCH_SECONDS = 0.5
_RECHECK_SECONDS = 10
"""The longest interval between the reports of a host with problems, so that a repair shows soon."""
_UNLISTED_MAX = 16
"""The most warnings about unreadable datastores in a report. The leader rejects too many."""


async def measure(mounts: Mounts, query: Measure) -> Result:
    """Measure a datastore's space with its storage backend, and return the result."""
    return await storage.backend(query).measure(mounts, query)


class Reporter:
    def __init__(
        self,
        mounts: Mounts,
        leader: LeaderToken,
        datastores: str,
        gateways: Reconciler,
        ruleset: Callable[[], int | None] = lambda: None,
    ) -> None:
        """``ruleset`` returns the serial of the firewall's rule set that is kept loaded."""
        self._ruleset = ruleset
        self._gateways = gateways
        self._system = mounts.system
        self._mounts = mounts
        self._leader = leader
        self._datastores = datastores
        self._resumer = halts.Resumer(mounts, leader, datastores)
        self._variables = variables.Collector(mounts, datastores)
        self._restorer = Restorer(mounts.system)
        self._swtpm = ""

    async def stream(
        self, hypervisor: str, interval_seconds: float
    ) -> AsyncGenerator[Report, None]:
        """Yield a report now, at each interval, when domains or gateways change or rules fail.

        Between reports, resume guests that a full disk has paused, reload the firewall rules after
        a restart of Open vSwitch, and restart the keeper of gateways. Raises ``Stale`` once the
        host has accepted a newer leader.
        """
        watch = DomainWatch(self._system)
        is_first = True
        while True:
            await self._leader.check()
            due = clock() + interval_seconds
            host = await self._describe(hypervisor, is_first=is_first)
            is_first = False
            await watch.may_have_changed()
            last = await self._complete(host)
            host.pop("usage", None)
            yield last
            while clock() < due:
                await asyncio.sleep(min(_WATCH_SECONDS, interval_seconds))
                self._restorer.poll()
                self._gateways.poll()
                await self._resumer.resume_next(last)
                if await watch.may_have_changed():
                    report = await self._complete(host)
                    if any(report.get(key) != last.get(key) for key in ("domains", "halted")):
                        yield (last := report)
                has_lost_rules = "ruleset" in last and self._ruleset() is None
                if has_lost_rules or last.get("gateways", {}) != self._gateways.statuses():
                    yield (last := await self._complete(host))
                if last["problems"] or last["warnings"] != host["warnings"]:
                    due = min(due, clock() + _RECHECK_SECONDS)

    async def _describe(self, hypervisor: str, *, is_first: bool) -> Report:
        """Return a report on the host, its storage and swtpm, without domains and directories."""
        report = await self._system.describe(hypervisor, is_first=is_first)
        try:
            report["space"], problems, warnings = await self._mounts.read(
                self._system.check_storage, self._datastores, SPACE_SECONDS
            )
        except (Failed, Stalled) as error:
            problems = [str(error)]
            warnings = []
        report["problems"] += problems
        report["warnings"] += warnings
        if report["attributes"].get("SWTPM") == "YES":
            with suppress(Failed, Stalled):  # A late verdict goes into the next report.
                await self._mounts.read(self._try_tpm, self._datastores)
            if self._swtpm:
                report["attributes"]["SWTPM"] = self._swtpm
            else:  # The host keeps its attribute.
                del report["attributes"]["SWTPM"]
        return report

    async def _try_tpm(self, datastores: str) -> None:
        """Test whether swtpm works in the directory ``datastores``, and set ``self._swtpm`` to
        YES or NO.
        """
        self._swtpm = "NO" if await self._system.facet(TPMS).fault(datastores) else "YES"

    async def _complete(self, host: Report) -> Report:
        """Return a copy of the report ``host`` with the directories, domains, rules and gateways.

        If libvirt does not answer, ``domains`` is None and the error is among the problems.
        """
        report = host.copy()
        if gateways := self._gateways.statuses():
            report["gateways"] = gateways
        if (serial := self._ruleset()) is not None:
            report["ruleset"] = serial
        report["directories"], shared, errors = await directories.find_all(
            self._mounts, self._datastores
        )
        report["warnings"] = [*host["warnings"], *errors[:_UNLISTED_MAX]]
        try:
            report["domains"] = domains = await self._system.domains()
        except (Failed, Unavailable) as error:
            report["domains"] = None
            if str(error) not in host["problems"]:
                report["problems"] = [str(error), *host["problems"]]
            return report
        # Before the leader learns that a guest is off, and moves its files.
        await self._variables.run([*report["directories"], *shared])
        report["shared"] = [path for path in shared if f"one-{basename(path)}" in domains]
        with suppress(Failed, Unavailable):  # Without the key, the leader keeps the last states.
            states = await self._system.halted_domains() if domains else {}
            report["halted"] = {
                name: halts.describe(states[name]) for name in states if name in domains
            }
        return report
