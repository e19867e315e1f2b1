"""How each run with VMs begins and ends."""

import asyncio
from collections import Counter
from collections.abc import Callable, Coroutine
from contextlib import suppress
from dataclasses import replace
from typing import Any, cast, override

from oned.agent.protocol import Token
from oned.controller.drivers.interface import TokenRejected
from proof.sim import decoded
from proof.sim.cloud import faults
from proof.sim.cloud.driver import Route
from proof.sim.cloud.hypervisor import Health, Hypervisor
from proof.sim.cloud.users import Users
from proof.sim.cloud.world import CloudWorld
from proof.sim.run import Result, run_world
from proof.sim.trial import CONVERGE_SECONDS, Trial

CEPH_SECONDS = 40.0
"""An order waits this long for a client to close a Ceph image, and then fails."""
FINISH_SECONDS = 25.0
"""For a hanging connection, the pause before the next one, and the work. Less than the default
interval of reports, so that the next report does not hide a change that was missed."""

LOOK_SECONDS = 0.1


class CloudTrial(Trial):
    """A trial with hosts and users; ``awaited_steps`` are those that its script has yet to see."""

    world: CloudWorld

    def __init__(self, world: CloudWorld) -> None:
        super().__init__(world)
        self.users = Users(world)
        self.awaited_steps: list[str] = []
        self._tasks: list[asyncio.Task[Any]] = []

    def begin(self, work: Coroutine[Any, Any, object]) -> None:
        self._tasks.append(self.world.outside.create_task(work))
        self._tasks[-1].add_done_callback(asyncio.Task.result)  # an exception breaks a rule

    def complete[T](self, work: Coroutine[Any, Any, T]) -> T:
        self.begin(work)
        self.wait(FINISH_SECONDS, self._tasks[-1].done, "a call is answered")
        return cast("T", self._tasks[-1].result())

    def set_up(self) -> None:
        """The hosts have served this zone before it was restored, in a higher term."""
        for name in self.world.hosts:
            self.complete(self.world.driver.connect(name, self.world.former_token))
        self.wait(CONVERGE_SECONDS, lambda: self.world.is_upgraded, "a leader is elected")
        self.complete(self.users.set_up())
        self.come_to_rest()
        decoded.check_all(self.world.rules)

    def is_at_rest(self) -> bool:
        return (
            all(task.done() for task in self._tasks)
            and not any(each.orders_in_progress for each in self.world.driver.connections)
            and not any(self.world.judge.unfinished())
        )

    def come_to_rest(self) -> None:
        """All calls and orders finish, and each VM is where it was asked to be."""
        world, end = self.world, self.world.agenda.now + FINISH_SECONDS
        while not (self.is_at_rest() and self._has_committed_all()):
            late = world.agenda.now - end
            if late > CEPH_SECONDS or (late > 0 and not world.judge.has_forgotten_ceph_client()):
                world.judge.require(world.judge.unfinished())
                world.rules.broken("a healed zone comes to rest", self.describe())
            world.run(LOOK_SECONDS)
        world.judge.require(world.judge.outcomes())

    def _has_committed_all(self) -> bool:
        node = self.leader().node if self.has_leader() else None
        return node is not None and node.core.applied == node.core.log.last_index

    @override
    def heal(self) -> None:
        super().heal()
        self.heal_hosts()
        for connection in self.world.driver.connections:
            connection.agent_loop.resume()

    def heal_hosts(self) -> None:
        for host in self.world.hosts.values():
            host.is_up, host.health = True, Health()
            self.world.driver.routes[host.name] = Route()

    def finish(self) -> None:
        self.heal()
        self.come_to_rest()
        for machine in self.world.machines.values():
            machine.pause()
        for host in self.world.hosts.values():
            if host.name not in self.world.reinstalled:
                faults.lose_power(self.world, host)()
                self.complete(self._repeat_everything(host))
        judge = self.world.judge
        decoded.check_all(self.world.rules)
        judge.run_fsck()
        errors = (each.text for each in judge.inconsistencies if not each.is_warning)
        judge.require(("fsck finds nothing", text) for text in errors)

    async def _repeat_everything(self, host: Hypervisor) -> None:
        """After a power failure, former leaders and all former orders arrive once more."""
        world, judge = self.world, self.world.judge
        token = judge.tokens[host.name]
        for former in (world.former_token, Token(history=token["history"], term=token["term"] - 1)):
            with suppress(TokenRejected):
                await world.driver.connect(host.name, former)
        connection = await world.driver.connect(host.name, token)
        for _, name, order in list(judge.orders.values()):
            vm = judge.vm_of(order)
            if name == host.name and not (vm and judge.requests[vm.name].is_forgotten):
                await connection.run(order, lambda _line: None)


def run_cloud(
    seed: int,
    live: Callable[[CloudTrial], None],
    storage: str,
    *,
    notes: bool = False,
    verbose: bool = False,
) -> Result:
    """Set up a zone, run ``live`` on it, heal it, and check it."""

    def whole(trial: CloudTrial) -> None:
        trial.set_up()
        live(trial)
        trial.finish()

    trial, result = run_world(
        seed,
        lambda directory: CloudTrial(CloudWorld(seed, directory, storage, tells=notes or verbose)),
        whole,
        verbose=verbose,
    )
    accepted = tuple(trial.users.accepted.elements())
    return replace(result, calls=Counter(trial.users.outcomes), scenarios=accepted)
