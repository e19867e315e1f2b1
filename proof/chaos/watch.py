"""Applies the rules of ``proof.availability`` to real servers, while one fault lasts."""

import asyncio
import time
from typing import Any

from proof.availability import MAX_WAIT_SECONDS, Availability, majorities
from proof.chaos.clients import Caller
from proof.chaos.fault import Fault, Unmet

LOOK_SECONDS = 0.25
START_SECONDS = 60.0
"""A process that has not answered yet is starting. After this time, its silence counts."""

Status = dict[str, Any] | None


async def hold(fault: Fault, seconds: float) -> str:
    """Wait this long, and then until the zone shows that it copes. Return how it did.

    It copes by acknowledging a write or, without a working majority, by listing a problem on each
    running server.

    Raises:
        Unmet: a rule is broken.
    """
    zone = fault.zone
    availability = Availability(time.monotonic)
    end = time.monotonic() + seconds
    running = [name for name in zone.names if not (fault.stops_process and name in fault.victims)]
    syncing = [name for name in running if not (fault.stops_disk and name in fault.victims)]
    starting = set(running)
    caller = Caller(zone.endpoints(), zone.session, MAX_WAIT_SECONDS, trust=zone.trust)
    writer = asyncio.create_task(availability.keep_writing(caller))
    try:
        while availability.written_at < end or starting.intersection(syncing):
            answers = await asyncio.gather(*map(zone.status, running))
            statuses = dict(zip(running, answers, strict=True))
            working = [name for name in syncing if _votes(statuses[name])]
            has_majority = any(majorities(working, len(zone.names), zone.network.passes))
            may_start = time.monotonic() < end + START_SECONDS
            starting = {name for name in starting if may_start and statuses[name] is None}
            listed = {name: _problems(statuses[name]) for name in running if name not in starting}
            reports = {name: bool(problems) for name, problems in listed.items()}
            sync_seconds = fault.sync_seconds if has_majority else None
            for rule, text in availability.judge(sync_seconds, reports):
                raise Unmet(f"{rule}: {text}; problems: {listed}")
            # A server that is starting may yet complete a majority.
            is_stopped = not has_majority and starting.isdisjoint(syncing)
            if is_stopped and all(reports.values()) and time.monotonic() >= end:
                names = sorted(set().union(*listed.values()))
                return f"reports {' '.join(names)}" if listed else "no server runs"
            await asyncio.sleep(LOOK_SECONDS)
        return "writes go on"
    finally:
        writer.cancel()
        await asyncio.wait([writer])
        await caller.close()


def _votes(status: Status) -> bool:
    """Whether a server has started, and has its vote: an earlier fault may have taken its data."""
    return status is not None and any(
        member["voter"] and member["name"] == status["name"] for member in status.get("members", ())
    )


def _problems(status: Status) -> set[str]:
    """Return the names of the standing problems for which ``onezone check`` would fail."""
    return {
        problem["name"]
        for problem in (status or {}).get("problems", ())
        if problem["failover"] and problem["severity"] != "notice"
    }
