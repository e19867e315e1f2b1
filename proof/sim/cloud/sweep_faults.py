"""The faults that the sweep injects at a boundary."""

from collections.abc import Callable
from functools import partial

from proof.sim.cloud import faults, fencing
from proof.sim.cloud.trial import CloudTrial
from proof.sim.liveness import ELECTED

TAKEOVER_SECONDS = 0.1
"""For a new leader to connect to hosts, and to send their orders."""
OUTAGE_SECONDS = 0.5
"""Long enough for the other host to notice."""
HANG_SECONDS = 3.0
"""Long enough for the leader to ask a silent host again, and for another host to do its work."""

_Fault = Callable[[CloudTrial], None]


def _of_leader(fault: _Fault) -> _Fault:
    """Agents wait at the boundary, so that the next leader finds them there and not finished."""

    def begin(trial: CloudTrial) -> None:
        world, former = trial.world, trial.leader()
        for host in world.hosts.values():
            faults.stall_agents(world, host)
        fault(trial)
        trial.wait(
            2 * ELECTED,
            lambda: trial.has_leader() and trial.leader() is not former,
            "a leader is elected",
        )
        world.run(TAKEOVER_SECONDS)

    return begin


def _of_hosts(fault: faults.HostFault) -> _Fault:
    def begin(trial: CloudTrial) -> None:
        for host in trial.world.hosts.values():
            fault(trial.world, host)

    return begin


def _of_placement(index: int, name: str) -> _Fault:
    """Hit the host of the VM's oldest placement (0), or of its newest (-1)."""

    def begin(trial: CloudTrial) -> None:
        world = trial.world
        if placements := [each for each in world.judge.tables.placements[0] if each.host]:
            faults.OF_HOSTS[name](world, world.hosts[placements[index].host])
            world.run(OUTAGE_SECONDS)

    return begin


def _cut_off_source(trial: CloudTrial) -> None:
    """Cut the VM's host off from the zone, while an LVM command that it begins now hangs."""
    world = trial.world
    for placement in world.judge.tables.placements[0][:1]:
        (host := world.hosts[placement.host]).health.lvm_seconds = HANG_SECONDS
        faults.OF_HOSTS["host-cut-off"](world, host)
        world.run(HANG_SECONDS)


COMMON: dict[str, _Fault] = {
    "leader-killed": _of_leader(lambda trial: trial.leader().crash(power_lost=True)),
    "leader-cut-off": _of_leader(lambda trial: trial.isolate(trial.leader())),
    "leader-paused": _of_leader(lambda trial: trial.leader().pause()),
    "agent-killed": _of_hosts(faults.kill_agents),
    "power-lost": _of_hosts(faults.lose_power),
    "journal-lost": _of_hosts(faults.lose_journal),
    "host-fenced": partial(fencing.fence, index=0),
}
OPTIONAL: dict[str, _Fault] = {
    "target-fenced": partial(fencing.fence, index=-1),
    "source-lost": _of_placement(0, "power-lost"),
    "target-lost": _of_placement(-1, "power-lost"),
    "link-cut": _of_placement(0, "link-cut"),
    "source-cut-off": _cut_off_source,
    "libvirt-restarts": _of_placement(0, "libvirt-down"),
    "switch-restarts": _of_hosts(faults.restart_switch),
    "guest-crashes": _of_hosts(faults.OF_HOSTS["guest-stops"]),
}
FAULTS = COMMON | OPTIONAL
