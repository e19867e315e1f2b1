"""A scenario for worlds that still have servers of two versions at their end."""

from typing import TYPE_CHECKING

from oned.raft.timing import Options
from proof.sim.liveness import ELECTED, TIMEOUT
from proof.sim.machine import PRETENDED, Former
from proof.sim.situations import others

if TYPE_CHECKING:
    from proof.sim.trial import Trial


def downgrade_at_the_last_moment(trial: Trial) -> None:
    """All servers are upgraded, and one goes back just as the leader raises the zone's level."""
    world = trial.world
    for machine, node in list(world.nodes()):
        machine.release = Options
        if node.settings.latest_level < PRETENDED:
            machine.crash(power_lost=False)
            machine.start()
    trial.wait(2 * ELECTED, lambda: world.level() == PRETENDED, "an upgrade raises the level")
    victim = others(trial, trial.leader())[0]
    victim.crash(power_lost=False)
    victim.release = Former
    victim.start()
    world.run(TIMEOUT / 2)
    victim.release = Options
    victim.crash(power_lost=False)
    victim.start()
