"""A trial whose zone has a floating IP, and is judged by its availability."""

from proof.availability import SYNC_SECONDS_MAX, WRITES_GO_ON, resume_seconds
from proof.sim.shared.floating_ip import Lan
from proof.sim.shared.watch import Watch
from proof.sim.trial import Trial
from proof.sim.world import World


class SharedTrial(Trial):
    def __init__(self, world: World) -> None:
        super().__init__(world)
        self.lan = Lan(world)
        self.watch = Watch(self)

    def expect_same_leader(self, seconds: float, rule: str) -> None:
        leader = self.leader()
        if self.world.run(seconds, lambda: not self.leads(leader)):
            self.world.rules.broken(rule, f"{leader.name} steps down; {self.describe()}")

    def wait_until_written(self) -> None:
        """Wait for the next acknowledged write, with a deadline that begins now."""
        availability = self.watch.availability
        availability.note_fault()
        self.world.run(0.1)  # for the answers that are on their way
        before = availability.written_at
        seconds = resume_seconds(SYNC_SECONDS_MAX)
        self.wait(seconds, lambda: availability.written_at > before, WRITES_GO_ON)

    def restart_all(self) -> None:
        """Restart all servers at once, so that they forget what they have seen."""
        for machine in self.world.machines.values():
            machine.crash(power_lost=False)
            machine.start()
        self.wait_until_written()
