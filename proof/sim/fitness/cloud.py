"""One seed with VMs and impaired servers: wrong clocks, or one server's view, must destroy nothing.

One VM is to end in 30 days, the zone keeps old data for as long, and its hosts can be fenced. At
any time, only one server lacks hosts.
"""

import asyncio
import random
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from oned.config.cloud import RetentionSettings
from oned.model.tables.series import HISTORY
from proof.sim.clock import WALL_START
from proof.sim.cloud import fencing
from proof.sim.cloud.declarations import SHARED
from proof.sim.cloud.trial import CloudTrial
from proof.sim.cloud.world import HYPERVISORS, CloudWorld
from proof.sim.faults import leader_or_any
from proof.sim.fitness import faults
from proof.sim.fitness.faults import DAY
from proof.sim.fitness.scenarios import turn_off
from proof.sim.fitness.transfers import Transfers
from proof.sim.machine import Machine
from proof.sim.run import Result, run_world
from proof.sim.situations import others, transfer
from proof.sim.trial import ANSWERED_SECONDS, Fault, Stop

HOSTILE_SECONDS = 40.0
KEPT_DAYS = 30
WARM_UP_SECONDS = 4.0
HARM_SECONDS = 25.0
"""Longer than a leader needs for its first purge, or to fence a silent host."""

_END = f"SCHED_ACTION = [ ACTION = terminate-hard, TIME = {WALL_START + KEPT_DAYS * DAY:.0f} ]"
_PURGED = ("vm_pool", HISTORY.table, "vm_accounting")


# --- the rules -------------------------------------------------------------------------------


def _guard(trial: CloudTrial) -> None:
    """Set up what could be destroyed, and break a rule when it is."""
    world, ledger = trial.world, trial.world.rules.ledger
    trial.complete(fencing.WORDS["protect"](trial))  # type: ignore[arg-type]
    trial.complete(trial.users.create())
    trial.complete(trial.users.administer("one.vm.schedadd", 0, _END))
    trial.complete(_run_a_vm(trial))
    trial.come_to_rest()
    counts = dict.fromkeys(_PURGED, 0)

    def committed(entry: bytes) -> None:
        for table, before in counts.items():
            counts[table] = len(ledger.reference.rows(f"SELECT 1 FROM {table}"))
            if counts[table] < before:
                world.rules.broken("nothing is purged by a wrong clock", table)
        world.judge.committed(entry)
        if (vm := world.judge.tables.vms[0]).state not in ("RUNNING", "UNKNOWN"):
            world.rules.broken("no VM ends early", str(vm))

    ledger.on_commit = committed
    committed(b"")
    for name in HYPERVISORS:
        rule = "no host that a server reaches is powered off"
        world.hosts[name].power_switch = partial(world.rules.broken, rule, name)


async def _run_a_vm(trial: CloudTrial, host: str = "") -> None:
    """Start a VM and terminate it, which leaves data to purge."""
    extra = f'SCHED_REQUIREMENTS = "NAME = \\"{host}\\""\n' if host else ""
    name, judge = await trial.users.create(as_admin=True, extra=extra), trial.world.judge
    while (vm := judge.tables.vm_named(name)) and vm.state != "DONE":
        if vm.state == "RUNNING":
            await trial.users.act(vm, "terminate-hard")
        await asyncio.sleep(0.2)


# --- faults ----------------------------------------------------------------------------------


def _cut_hosts(trial: CloudTrial, victim: Machine, hosts: Sequence[str]) -> Stop:
    stops = [trial.world.driver.cut_off(victim.name, host) for host in hosts]
    return lambda: [stop() for stop in stops]


def _lose_hosts(trial: CloudTrial, chance: random.Random, *, every: bool) -> Stop | None:
    world = trial.world
    if any(route.lost_by for route in world.driver.routes.values()):
        return None
    hosts = list(world.hosts) if every else [chance.choice(HYPERVISORS)]
    return _cut_hosts(trial, leader_or_any(trial, chance), hosts)


def _jump_clock(trial: CloudTrial, chance: random.Random) -> Stop | None:
    if any(it.clock.wall_step for it in trial.world.machines.values()):
        return None
    return faults.jump_clock(trial, leader_or_any(trial, chance), chance)


_OF_SERVERS = ("limp", "partial-partition", "silent-death", "stop", "keep", "transfer")
KINDS: dict[str, Callable[[Any, random.Random], Stop | None]] = {
    "host-link": partial(_lose_hosts, every=False),
    "hosts-link": partial(_lose_hosts, every=True),
    "clock-jump": _jump_clock,
    **{name: faults.KINDS[name] for name in _OF_SERVERS},
}


# --- scenarios -------------------------------------------------------------------------------


def _leader_loses(hosts: Sequence[str], trial: CloudTrial, transfers: Transfers) -> None:
    """It hands over, and its successor starts a VM on a host that it had lost."""
    hosts = hosts or list(trial.world.hosts)
    leader = trial.leader()
    _cut_hosts(trial, leader, hosts)
    transfers.until_another_leads({leader})
    trial.complete(_run_a_vm(trial, hosts[0]))
    transfers.expect_none("transfers stop")


def _staying_leader_loses_a_host(trial: CloudTrial, _transfers: Transfers) -> None:
    """It asks the others, and does not fence the host."""
    _cut_hosts(trial, trial.leader(), [trial.world.judge.tables.vms[0].host])
    trial.world.run(HARM_SECONDS)


def _wrong_clock_leads(trial: CloudTrial, _transfers: Transfers) -> None:
    """A server that is years ahead leads, also after a restart, and goes by the zone's time."""
    victim = others(trial, trial.leader())[0]
    victim.clock.wall_step = 4000 * DAY
    for _ in range(2):
        trial.converge()
        transfer(trial.leader(), victim)
        trial.wait(ANSWERED_SECONDS, lambda: trial.leads(victim), "a chosen server leads")
        trial.world.run(HARM_SECONDS / 2)
        victim.crash(power_lost=True)
        victim.start()


def _late_clock_ends_a_vm(trial: CloudTrial, _transfers: Transfers) -> None:
    """A VM that ends under a leader that is years behind does not look old to the next one."""
    leader = trial.leader()
    leader.clock.wall_step = -4000 * DAY
    trial.complete(_run_a_vm(trial))
    transfer(leader, others(trial, leader)[0])
    trial.world.run(HARM_SECONDS / 2)


def _set_all_clocks(trial: CloudTrial, days: int) -> None:
    for machine in trial.world.machines.values():
        machine.clock.wall_step = days * DAY


def _all_clocks_leap(trial: CloudTrial, _transfers: Transfers) -> None:
    """They leap while the zone runs, and again during a power cut. VMs end meanwhile."""
    world = trial.world
    first, second = world.chance("leaps").sample((40, 400, -400), 2)
    _set_all_clocks(trial, first)
    world.run(HARM_SECONDS / 2)
    trial.complete(_run_a_vm(trial))
    for machine in world.machines.values():
        machine.crash(power_lost=True)
    _set_all_clocks(trial, second)
    for machine in world.machines.values():
        machine.start()
    trial.converge()
    trial.complete(_run_a_vm(trial))
    _set_all_clocks(trial, 0)
    world.run(HARM_SECONDS / 2)


def _absent_server_misses_a_leap(trial: CloudTrial, _transfers: Transfers) -> None:
    """To a server that was down, the leap looks like a stop. It must learn better, and leads."""
    world, absent = trial.world, others(trial, trial.leader())[0]
    soon = f"SCHED_ACTION = [ ACTION = terminate-hard, TIME = {WALL_START + DAY:.0f} ]"
    trial.complete(trial.users.administer("one.vm.schedadd", 0, soon))
    absent.crash(power_lost=False)
    _set_all_clocks(trial, 7)
    world.run(WARM_UP_SECONDS)
    absent.start()
    trial.converge()
    transfer(trial.leader(), absent)
    trial.wait(ANSWERED_SECONDS, lambda: trial.leads(absent), "a chosen server leads")
    world.run(WARM_UP_SECONDS)


_WITHOUT_TRANSFERS = {
    "staying-leader-loses-a-host": _staying_leader_loses_a_host,
    "wrong-clock-leads": _wrong_clock_leads,
    "late-clock-ends-a-vm": _late_clock_ends_a_vm,
    "all-clocks-leap": _all_clocks_leap,
    "absent-server-misses-a-leap": _absent_server_misses_a_leap,
}
SCENARIOS: dict[str, Callable[[CloudTrial, Transfers], None]] = {
    "leader-loses-a-host": partial(_leader_loses, HYPERVISORS[:1]),
    "leader-loses-all-hosts": partial(_leader_loses, ()),
    **_WITHOUT_TRANSFERS,
}


# --- a seed ----------------------------------------------------------------------------------


def plan(seed: int) -> list[Fault]:
    return faults.plan(seed, HOSTILE_SECONDS, KINDS) if seed % 2 else []


def simulate(
    seed: int,
    *,
    keep: Sequence[int] | None = None,
    scenario: str = "",
    notes: bool = False,
    verbose: bool = False,
) -> Result:
    """Run one seed; the arguments are those of ``proof.sim.run.simulate``."""
    if not scenario and seed % 2 == 0:
        scenario = list(SCENARIOS)[seed // 2 % len(SCENARIOS)]
    retention = RetentionSettings(KEPT_DAYS, KEPT_DAYS, KEPT_DAYS)

    def live(trial: CloudTrial) -> None:
        world, transfers = trial.world, Transfers(trial)
        for machine in world.machines.values():
            machine.config = replace(machine.config, retention=retention)
            # Half of the random seeds, too: a transfer must not be all that prevents the harm.
            if scenario in _WITHOUT_TRANSFERS if scenario else seed % 4 == 1:
                turn_off(machine)
        trial.set_up()
        _guard(trial)
        world.run(WARM_UP_SECONDS + world.chance("scenario").random())
        if scenario:
            world.note(f"scenario {scenario}")
            SCENARIOS[scenario](trial, transfers)
        else:
            trial.begin(_keep_running_vms(trial))
            kept = [it for it in plan(seed) if keep is None or it.number in keep]
            trial.suffer(kept, KINDS, HOSTILE_SECONDS)
        trial.finish()

    trial, result = run_world(
        seed,
        lambda directory: CloudTrial(CloudWorld(seed, directory, SHARED, tells=notes or verbose)),
        live,
        verbose=verbose,
    )
    return replace(result, calls=trial.users.outcomes, scenarios=(scenario,) if scenario else ())


async def _keep_running_vms(trial: CloudTrial) -> None:
    while trial.is_hostile:
        await _run_a_vm(trial)
        await asyncio.sleep(HOSTILE_SECONDS / 8)
