"""Handles the orders, queries and reports of one connection from a leader.

Several agents may run on a host concurrently, and share only its files.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Awaitable, Callable
from functools import partial
from typing import TypeVar, cast

from oned.agent import checking
from oned.agent.actions import declared, guest_commands
from oned.agent.backups import survey as backup_survey
from oned.agent.backups import transfer
from oned.agent.errors import AgentError, Failed, Superseded, Unavailable, Uncertain
from oned.agent.execution import forgetting, group_locks, journal
from oned.agent.execution.attempt import POLL_SECONDS, Attempt, clock
from oned.agent.execution.journal import Journal
from oned.agent.execution.leader_token import LeaderToken
from oned.agent.execution.mounts import Mounts
from oned.agent.facets.devices import DEVICES
from oned.agent.gateways.reconciler import Reconciler
from oned.agent.guests import machines, variables
from oned.agent.network.rule_keeper import RuleKeeper
from oned.agent.protocol import Machine, Order, Query, Report, Result, Token, footprints
from oned.agent.records import roster, survey, writing
from oned.agent.reporting import Reporter, measure
from oned.agent.storage.files import images
from oned.agent.system import Lock, System

_ACTIONS = declared()
_RETRY_SECONDS = 1.0
_GRACE_SECONDS = 60
"""How long past an order's timeout an agent waits for another agent to release the lock."""

T = TypeVar("T")


class Agent:
    """Serves one leader. It has the same methods as a driver's ``Connection``.

    Each method raises ``Stale`` once the host has accepted a newer leader. Any other ``AgentError``
    means that there is no result yet, and the leader then retries.
    """

    def __init__(self, system: System, token: Token) -> None:
        self._system = system
        self._leader = LeaderToken(system, journal.directory(system), token)
        self._mounts = Mounts(system)
        self._rules = RuleKeeper(system, self._leader)
        self._gateways = Reconciler(system, self._leader)

    async def accept(self) -> None:
        """Create the journal's directories, and store the token that identifies this leader by its
        Raft term.

        Call this first. From then on, the host refuses older leaders. Raises ``Stale`` if the host
        refuses this leader.
        """
        for name in ("orders", "locks"):
            await self._system.make_directory(f"{journal.directory(self._system)}/{name}")
        await self._leader.accept()

    async def run(self, order: Order, progress: Callable[[str], None]) -> Result:
        """Execute an order unless the journal already has its result, and return the result.

        If another agent is working on the same VM or image, wait for it. ``progress`` is called
        with each line of progress. Cancelling this is like a crash, so let it finish when the
        connection is lost.

        Raises:
            Unavailable: the other agent has shown no new progress within the order's timeout and a
                grace period.
        """
        record = Journal(self._system, self._leader, order)
        await self._leader.keep_mark(order.get("mark", ""))
        await record.receive()
        shown = ""
        shown_at = clock()
        while (result := await record.result()) is None:
            if (lock := await record.try_lock()) is not None:
                try:
                    return await self._attempt(record, order, lock, progress)
                finally:
                    lock.release()
            line = await record.output() or "Waiting for earlier work to end"
            if line != shown:
                progress(shown := line)
                shown_at = clock()
            if clock() - shown_at > order["timeout_seconds"] + _GRACE_SECONDS:
                raise Unavailable("Earlier work does not end. To find it, run on the host: lslocks")
            await asyncio.sleep(POLL_SECONDS)
            await self._leader.check()
        return result

    async def _attempt(
        self, record: Journal, order: Order, lock: Lock, progress: Callable[[str], None]
    ) -> Result:
        """Run an order under ``lock``, store its result in the journal, and return it.

        An order that already has a result is not run again. A result about a VM says whether the VM
        is running, unless a later order has cancelled this one.
        """
        entry = await record.begin()
        if entry["result"] is not None:
            return entry["result"]
        attempt = Attempt(
            self._system, self._mounts, self._leader, record, order, entry, lock, progress
        )
        machine = cast("Machine | None", order["work"].get("machine"))
        try:
            result = await _outcome(attempt)
            if machine and "running" not in result:
                result["running"] = await _retry(
                    attempt, lambda: machines.is_running(self._system, machine)
                )
        except Superseded:
            result = journal.cancelled()
        await record.finish(result)
        return result

    async def ask(self, query: Query) -> Result:  # noqa: C901, PLR0912  # one for each kind
        """Pass a query to the handler for its kind, and return the result.

        ``Failed`` and ``Unavailable`` become a result with the outcome ``failed``.
        """
        await self._leader.check()
        try:
            if query["query"] == "command":
                return await guest_commands.status(self._mounts, query)
            if query["query"] == "enforce":
                return await self._rules.enforce(query)
            if query["query"] == "gateways":
                return await self._gateways.keep(query)
            if query["query"] == "survey-gateways":
                return self._gateways.survey(query["after"])
            if query["query"] == "group-lock":
                return await group_locks.answer(self._system, self._leader.token["history"], query)
            if query["query"] == "footprints":
                xml = self._system.facet(DEVICES).domain_xml
                by_uuid = {uuid: footprints.parse(await xml(uuid)) for uuid in query["uuids"]}
                return {"outcome": "done", "details": by_uuid}
            if query["query"] == "backup":
                return await transfer.describe(self._system, query)
            if query["query"] == "backups":
                return await backup_survey.answer(self._system, query)
            if query["query"] == "survey-vms":
                return await survey.answer(self._mounts, query)
            if query["query"] == "write-records":
                await self._leader.keep_mark(query.get("mark", ""))
                return await writing.Writer(self._mounts, self._leader).answer(query)
            if query["query"] == "roster":
                return await roster.answer(self._system, self._leader, query)
            if query["query"] == "forget-journals":
                return await forgetting.answer(self._system, self._leader, query)
            if query["query"] == "check":
                return await checking.check(self._mounts, query)
            if query["query"] == "stat":
                return await images.stat(self._mounts, query["origin"])
            return await measure(self._mounts, query)
        except (Failed, Unavailable) as error:
            return {"outcome": "failed", "message": str(error)}

    def reports(
        self, *, hypervisor: str, datastores: str, interval_seconds: float
    ) -> AsyncGenerator[Report, None]:
        """Yield a report on the host now, at each interval, and when its domains change."""
        reporter = Reporter(
            self._mounts, self._leader, datastores, self._gateways, lambda: self._rules.serial
        )
        return reporter.stream(hypervisor, interval_seconds)


async def _outcome(attempt: Attempt) -> Result:
    """Run the order's action, with retries, and return its result.

    ``Failed`` becomes the outcome ``failed``. ``Uncertain``, and ``Unavailable`` after the order's
    timeout, become ``unknown``. Raises ``AgentError`` if this release lacks the action.
    """
    work = attempt.order["work"]
    action = _ACTIONS.get(work["action"])
    if action is None:
        # No result: the order stays open for a leader that knows the action.
        raise AgentError(f"This release cannot {work['action']}. Finish the zone's upgrade")

    async def act() -> Result:
        """Check that the action's directories are reachable, run it once, and return its result
        with any warnings.

        If the order carries a recovery record (a copy of the VM's database entry), that record is
        written to the VM's storage too.
        """
        # An order that waits here holds no thread, says why it waits, and can be cancelled.
        for directory in action.mounts(work):
            await attempt.mounts.space(directory)
        writer = writing.Writer(attempt.mounts, attempt.leader)
        if machine := work.get("machine"):
            await variables.collect(attempt, machine)
        result = await writer.accompany(attempt.order, partial(action.run, attempt, work))
        if machine:
            await variables.collect(attempt, machine)
        if attempt.warnings:
            result["warning"] = ". ".join(filter(None, (result.get("warning"), *attempt.warnings)))
        return result

    try:
        return await _retry(attempt, act)
    except Failed as error:
        return {"outcome": "failed", "message": str(error)}
    except (Uncertain, Unavailable) as error:
        return {"outcome": "unknown", "message": str(error)}


async def _retry(attempt: Attempt, step: Callable[[], Awaitable[T]]) -> T:
    """Return the result of ``step``, retrying on ``Unavailable`` until the order's timeout."""
    while True:
        try:
            return await step()
        except Unavailable as error:
            if attempt.is_overdue:
                raise
            await attempt.say(str(error))
        await attempt.pause(_RETRY_SECONDS)
