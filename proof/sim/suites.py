"""The two kinds of seeds: of a zone alone, and of a zone with hosts and VMs."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from proof.sim import faults, liveness, run
from proof.sim.cloud import faults as cloud_faults
from proof.sim.cloud import run as cloud_run
from proof.sim.trial import Fault


class Suite(NamedTuple):
    """``expected`` has the faults and scenarios that a long run must reach, ``mark`` its result."""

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
