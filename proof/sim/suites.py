"""The kinds of seeds: a zone, VMs, series, restores, three zones, impairments, shared faults."""

from collections.abc import Callable
from typing import NamedTuple

from proof.sim import faults, liveness, run
from proof.sim.cloud import faults as cloud_faults
from proof.sim.cloud import run as cloud_run
from proof.sim.cloud import series, series_steps
from proof.sim.cloud.restores import run as restores_run
from proof.sim.federation import faults as federation_faults
from proof.sim.federation import run as federation_run
from proof.sim.federation.judge import EVENTS
from proof.sim.fitness import cloud as fitness_cloud
from proof.sim.fitness import faults as fitness_faults
from proof.sim.fitness import run as fitness_run
from proof.sim.fitness import scenarios as fitness_scenarios
from proof.sim.shared import faults as shared_faults
from proof.sim.shared import run as shared_run
from proof.sim.shared import scenarios as shared_scenarios
from proof.sim.trial import Fault


class Suite(NamedTuple):
    """``expected``: faults and scenarios that a long run must reach. ``mark`` names its result."""

    command: str
    simulate: Callable[..., run.Result]
    plan: Callable[[int], list[Fault]]
    expected: set[str]
    mark: str


ZONE = Suite(
    "python -m proof.sim",
    run.simulate,
    run.plan,
    {*faults.KINDS, *liveness.SCENARIOS},
    "zone",
)
CLOUD = Suite(
    "python -m proof.sim --cloud",
    cloud_run.simulate,
    cloud_run.plan,
    {*cloud_faults.KINDS, *cloud_run.OPERATIONS},
    "vms",
)
SERIES = Suite(
    "python -m proof.sim --series",
    series.simulate,
    lambda _seed: [],
    set(series_steps.STEPS),
    "series",
)
RESTORES = Suite(
    "python -m proof.sim --restores",
    restores_run.simulate,
    restores_run.plan,
    {*restores_run.KINDS, *restores_run.EVENTS},
    "restores",
)
FEDERATION = Suite(
    "python -m proof.sim --federation",
    federation_run.simulate,
    federation_run.plan,
    {*federation_faults.KINDS, *EVENTS},
    "federation",
)
FITNESS = Suite(
    "python -m proof.sim --fitness",
    fitness_run.simulate,
    fitness_run.plan,
    {*fitness_faults.KINDS, *fitness_scenarios.SCENARIOS},
    "fitness",
)
CLOUD_FITNESS = Suite(
    "python -m proof.sim --fitness --cloud",
    fitness_cloud.simulate,
    fitness_cloud.plan,
    {*fitness_cloud.KINDS, *fitness_cloud.SCENARIOS},
    "fitness-vms",
)
SHARED = Suite(
    "python -m proof.sim --shared",
    shared_run.simulate,
    shared_run.plan,
    {*shared_faults.KINDS, *shared_scenarios.SCENARIOS},
    "shared",
)

SCENARIOS = {
    **dict.fromkeys(run.SCENARIOS, ZONE),
    **dict.fromkeys(fitness_scenarios.SCENARIOS, FITNESS),
    **dict.fromkeys(fitness_cloud.SCENARIOS, CLOUD_FITNESS),
    **dict.fromkeys(shared_scenarios.SCENARIOS, SHARED),
}
"""The suite that can run each scenario alone."""
