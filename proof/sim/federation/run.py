"""One seed with three zones: joins, shared and local writes, promotions, restores and faults."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from oned.model.federation import log
from oned.resources.federation import copying, serving
from proof.linearizability import Outcome
from proof.sim import faults
from proof.sim.federation.faults import KINDS
from proof.sim.federation.trial import FederationTrial
from proof.sim.federation.world import ZoneWorld
from proof.sim.limits import Limits, set_limits
from proof.sim.run import Result, run_world
from proof.sim.trial import ANSWERED_SECONDS, CONVERGE_SECONDS, Fault

HOSTILE_SECONDS = 12.0
JOIN_SECONDS = 3.0
"""The last zone begins to join within this time of the faults' start."""

_SMALL: Limits = (
    (log, "RECORDS_MAX", 5),
    (serving, "RECORDS_MAX", 2),
    (serving, "PAGE_ROWS", 4),
    (copying, "SURPLUS_MAX", 1),
    (copying, "REWOUND_MAX", 3),
)


def plan(seed: int) -> list[Fault]:
    return faults.plan(seed, HOSTILE_SECONDS, KINDS, speed=1.5)


def simulate(
    seed: int, *, keep: Sequence[int] | None = None, notes: bool = False, verbose: bool = False
) -> Result:
    """Run one seed; the arguments are those of ``proof.sim.run.simulate``."""
    set_limits(f"{seed} federation", _SMALL)
    kept = [fault for fault in plan(seed) if keep is None or fault.number in keep]
    trial, result = run_world(
        seed,
        lambda directory: FederationTrial(seed, directory, tells=notes or verbose),
        lambda trial: _live(trial, kept),
        verbose=verbose,
    )
    local = [call for each in trial.trials.values() for call in each.crowd.records.all()]
    return replace(
        result,
        servers=sum(len(zone.machines) for zone in trial.zones),
        entries=sum(zone.rules.ledger.last_committed for zone in trial.trials),
        calls=Counter([it.outcome for it in local] + [it.outcome for it in trial.rules.writes]),
        scenarios=tuple(trial.rules.events),
    )


def _live(trial: FederationTrial, kept: Sequence[Fault]) -> None:
    world, administrator = trial.world, trial.administrator
    _, second, third = trial.zones
    trial.crowd.begin(administrator.join_first(second, 0.0))
    trial.wait(CONVERGE_SECONDS, lambda: trial.crowd.done, "a zone joins")
    delay = JOIN_SECONDS * world.chance("joins").random() ** 2
    trial.crowd.begin(administrator.join_first(third, delay))
    end = world.agenda.now + HOSTILE_SECONDS
    for zone in trial.zones:
        trial.crowd.begin(trial.person(f"person in {zone}").work(end, zone.place))
        trial.crowd.beside(partial(administrator.look_after, zone.place))
        trial.trials[zone].crowd.start(("allocation",))
    trial.suffer(kept, KINDS, HOSTILE_SECONDS)
    world.run(1.0)  # Faults have parts that begin later.
    trial.sites.route.loss = trial.sites.route.lateness = 0.0
    for zone in trial.sites.alive:
        trial.trials[zone].heal()
        trial.trials[zone].crowd.stop()
    trial.wait(CONVERGE_SECONDS, lambda: trial.crowd.done, "a call is answered")
    for zone in trial.zones:
        trial.trials[zone].settle()
    trial.agree(all_zones=False)
    trial.agree(all_zones=True)
    for zone in trial.sites.alive:
        if zone not in trial.zones:
            trial.shut_down(zone)
    _work_in_a_partition(trial)
    trial.agree(all_zones=True)
    for zone in trial.zones:
        trial.trials[zone].judge()
    trial.rules.at_rest()


def _work_in_a_partition(trial: FederationTrial) -> None:
    """Each zone takes local writes, also from a new leader, and only the master shared ones."""
    world = trial.world
    world.note("all zones are cut off")
    world.network.refuse(trial.cut_off(*trial.zones))
    restarted = trial.trials[world.chance("partition").choice(trial.zones)]
    leader = restarted.leader()
    leader.crash(power_lost=True)
    leader.start()
    restarted.converge()
    for zone in trial.zones:
        trial.trials[zone].write()
        trial.crowd.begin(_write_shared(trial, zone))
    trial.wait(ANSWERED_SECONDS, lambda: trial.crowd.done, "a call is answered")
    world.network.refuse(set())


async def _write_shared(trial: FederationTrial, zone: ZoneWorld) -> None:
    write = await trial.person("partition").create(zone, "user_pool")
    if write.outcome is not (Outcome.FAILED if zone.membership.is_slave else Outcome.OK):
        trial.world.rules.broken("a partition costs only slaves' shared writes", str(write))
