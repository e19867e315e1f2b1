"""Runs the workload on three simulated or real servers, with dummy hosts."""

import asyncio
import random
from collections.abc import Callable
from contextlib import AsyncExitStack
from functools import cache, partial
from pathlib import Path
from typing import override

from lab.cloudlab.servers import Servers
from lab.zonelab.zone import Zone
from oned import fsck
from oned.api.dispatcher import Dispatcher
from oned.controller import Controller
from oned.controller.drivers.dummy import DummyDriver
from oned.model.tables.orders import DUMMY
from oned.node import Node
from oned.storage.inspection import frozen
from proof.chaos.clients import Caller
from proof.sim import faults
from proof.sim.clients import SimCaller
from proof.sim.cloud.world import FrontEnd
from proof.sim.run import run_world
from proof.sim.trial import Trial
from proof.sim.world import SESSION, World
from proof.tenants import recount
from proof.tenants.census import Census
from proof.tenants.workload import Violation, Workload


class DummyServer(FrontEnd):
    @override
    def _wire(self, node: Node, dispatcher: Dispatcher) -> None:
        controller = Controller(dispatcher.changes, {DUMMY: DummyDriver()})
        node.observers.leading = controller.leading
        node.observers.following = controller.following
        node.observers.changed = controller.changed

    @override
    def appended(self) -> None:
        """There is no sweep to record boundaries for."""


class _World(World):
    machine_type = DummyServer


def simulated(seed: int, rounds: int) -> tuple[Workload, Census]:
    """In each round the leader loses power, is paused or is cut off."""
    results: list[tuple[Workload, Census]] = []

    def live(trial: Trial) -> None:
        world, chance = trial.world, trial.world.chance("failovers")
        workload = Workload(partial(SimCaller, world), SESSION, seed)

        def strike() -> None:
            if leader := world.leader():
                crash = partial(leader.crash, power_lost=True)
                kinds: list[Callable[[], None]] = [
                    crash,
                    leader.pause,
                    partial(trial.isolate, leader),
                ]
                chance.choice(kinds)()

        def run_fsck() -> None:
            for finding in fsck.check(world.rules.ledger.reference):
                world.rules.broken("fsck finds nothing", finding.text)

        async def fail_over() -> None:
            world.later(chance.random(), strike)
            world.later(4, trial.heal)
            world.later(chance.random(), run_fsck)  # while calls and operations are under way
            await asyncio.sleep(8)

        async def work() -> None:
            try:
                results.append((workload, await workload.run(rounds, fail_over)))
            except Violation as violation:
                world.rules.broken("tenants are kept apart and counted exactly", str(violation))

        faults.set_clocks(trial)
        trial.converge()
        trial.crowd.begin(work())
        trial.wait(120 * (rounds + 1), lambda: bool(results), "the workload ends")
        trial.converge()
        run_fsck()
        claims = world.rules.ledger.reference.rows("SELECT network_id, vlan_id FROM vlan_claims")
        for wrong in recount.vlan_claims(results[0][1], claims):
            world.rules.broken("VLAN IDs are exact", wrong)

    _, result = run_world(seed, lambda path: Trial(_World(seed, 3, path)), live, verbose=False)
    if result.violation:
        raise Violation(str(result.violation))
    return results[0]


def _check_files(directory: Path) -> None:
    for path in directory.rglob("one.db"):
        with frozen(path) as tables:
            for finding in fsck.check(tables):
                raise Violation(f"fsck finds in {path}: {finding.text}")


async def real(directory: Path, seed: int, rounds: int) -> Workload:
    """In each round the leader is killed."""
    zone, chance = Zone(directory), random.Random(seed)

    async def fail_over() -> None:
        await asyncio.sleep(chance.random())
        if leader := await zone.leader():
            await zone.kill(leader)
        await zone.heal()
        await zone.converged()

    @cache
    def connect(session: str) -> Caller:
        caller = Caller(zone.endpoints(), session)
        stack.push_async_callback(caller.close)
        return caller

    async with AsyncExitStack() as stack:
        stack.push_async_callback(zone.close)
        await zone.found(3)
        workload = Workload(connect, zone.session, seed)
        await workload.run(rounds, fail_over)
    _check_files(directory)
    for line in Servers(zone, asyncio.get_running_loop()).exceptions():
        raise Violation(f"a server logged: {line}")
    return workload
