"""Fences the hosts of VM 0: words for scripts, and a fault for every case of the sweep."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial

from proof.sim.cloud import faults
from proof.sim.cloud.declarations import MIXED, ON_SAN, SHARED
from proof.sim.cloud.hypervisor import Hypervisor
from proof.sim.cloud.tables import SYSTEM_DATASTORES
from proof.sim.cloud.trial import CloudTrial
from proof.sim.cloud.users import until
from proof.sim.cloud.world import HYPERVISORS, CloudWorld

MOVE_SECONDS = 10.0
"""For fencing a host and booting its guest elsewhere."""
OFF_SECONDS = 3.0
"""After a fence agent has powered a host off, until somebody powers it on."""
QUIET_SECONDS = 0.5
"""Longer than the leader's pause between two looks at a host that it has just fenced."""

_ENABLE, _OFFLINE = 0, 2


def _id(world: CloudWorld, name: str) -> int:
    return next(oid for oid, it in world.judge.tables.hosts.items() if it.findtext("NAME") == name)


def _fence_state(world: CloudWorld, host: Hypervisor) -> str:
    return world.judge.tables.hosts[_id(world, host.name)].findtext("TEMPLATE/FENCE_STATE", "")


def _home(world: CloudWorld) -> Hypervisor:
    return world.hosts[world.judge.tables.vms[0].host]


def _switch_off(world: CloudWorld, host: Hypervisor) -> None:
    if not _fence_state(world, host):
        world.rules.broken("no host in service is powered off", host.name)
    world.outside.call_later(OFF_SECONDS, faults.lose_power(world, host))


def _expect_restarts(world: CloudWorld, policy: str) -> None:
    for requests in world.judge.requests.values():
        requests.policy = policy


async def _protect(trial: CloudTrial, policy: str = "RESTART") -> None:
    world = trial.world
    _expect_restarts(world, policy)
    await trial.users.administer("one.cluster.update", 0, f"HA_POLICY = {policy}", 1)
    for host in map(world.hosts.__getitem__, HYPERVISORS):
        host.power_switch = partial(_switch_off, world, host)
        device = f"FENCE_AGENT = fence_sim\nFENCE_OPTIONS = [ PLUG = {host.name} ]"
        await trial.users.administer("one.host.update", _id(world, host.name), device, 1)


async def declare_fenced(trial: CloudTrial, host: Hypervisor) -> None:
    """Take a host offline for the call, which saves waiting for its connection to time out."""
    oid, call = _id(trial.world, host.name), trial.users.administer
    await call("one.host.status", oid, _OFFLINE)
    if not host.is_up:
        await call("one.host.fenced", oid)
    await call("one.host.status", oid, _ENABLE)


async def _fence_home(trial: CloudTrial) -> None:
    faults.lose_power(trial.world, host := _home(trial.world))
    await declare_fenced(trial, host)


async def _cut_home(trial: CloudTrial) -> None:
    faults.OF_HOSTS["host-cut-off"](trial.world, _home(trial.world))


async def _reboot_home(trial: CloudTrial) -> None:
    faults.lose_power(trial.world, _home(trial.world))()


async def _until_fencing(trial: CloudTrial) -> None:
    """Wait for the fence order, and delay it so that the host can answer first."""
    world, host = trial.world, _home(trial.world)
    await until(lambda: _fence_state(world, host) or not world.driver.routes[host.name].is_cut)
    for name in set(HYPERVISORS) - {host.name}:
        world.outside.call_later(MOVE_SECONDS, faults.stall_agents(world, world.hosts[name]))


async def _until_moved(trial: CloudTrial) -> None:
    """Wait until the guest runs on a healthy host, or a fault of the sweep has healed all."""
    world = trial.world

    def is_over() -> bool:
        healthy = [
            it for it in HYPERVISORS if world.hosts[it].is_up and not world.driver.routes[it].is_cut
        ]
        vm = world.judge.tables.vms[0]
        return len(healthy) == len(HYPERVISORS) or (vm.state == "RUNNING" and vm.host in healthy)

    with suppress(TimeoutError):
        async with asyncio.timeout(2 * MOVE_SECONDS):
            await until(is_over)
    if not is_over():
        world.rules.broken("a fenced host's VMs start elsewhere", str(world.judge.tables.vms[0]))


WORDS: dict[str, Callable[[CloudTrial], Awaitable[None]]] = {
    "protect": _protect,
    "protect-by-recreating": partial(_protect, policy="RECREATE"),
    "home-cut-off": _cut_home,
    "home-fenced": _fence_home,
    "home-reboots": _reboot_home,
    "until-fencing": _until_fencing,
    "until-moved": _until_moved,
}


def fence(trial: CloudTrial, index: int) -> None:
    """Fence the host of the VM's oldest placement (0) or its newest (-1), until the zone rests."""
    world, judge = trial.world, trial.world.judge
    names = [it.host for it in judge.tables.placements[0] if it.host in HYPERVISORS]
    is_any_off = not all(it.is_up for it in world.hosts.values())
    if not names or is_any_off or judge.requests[judge.tables.vms[0].name].policy:
        return  # the case has no host to fence, or fences one itself
    trial.heal_hosts()
    _expect_restarts(world, "RESTART")
    faults.lose_power(world, host := world.hosts[names[index]])
    trial.complete(_protect(trial))
    trial.complete(declare_fenced(trial, host))
    for _ in range(int(MOVE_SECONDS / QUIET_SECONDS)):
        before = judge.tables
        world.run(QUIET_SECONDS)
        if judge.tables is before and all(it == host.name for it, _ in before.orders.values()):
            break
    for group, holders in judge.tables.group_locks.items():
        if host.name in holders and not host.is_up:
            world.rules.broken("a fenced host holds no lock", group)
    vm = judge.tables.vms[0]
    is_excused = vm.has_failed or vm.state in ("POWEROFF", "SUSPENDED")
    lack = "No other host" if judge.requests[vm.name].maintenance else "Not enough"
    is_explained = lack in vm.xml.findtext("USER_TEMPLATE/SCHED_MESSAGE", "")
    # On LVM, a stored VM's files are not shared: it resumes only on the host that fetches them.
    has_files = judge.tables.stored(vm) or vm.state in ("PROLOG_RESUME", "BOOT_STOPPED")
    can_move = world.storage == SHARED or (world.storage in ON_SAN and not has_files)
    if world.storage == MIXED:  # Only the source knows where a guest in transit has its data.
        is_in_transit = has_files or judge.tables.step_of(vm).name in ("send", "recall")
        is_suspended = vm.state == "PROLOG_MIGRATE_SUSPEND"  # No guest waits for a restart.
        can_move = vm.datastore == SYSTEM_DATASTORES[1] and not (is_in_transit or is_suspended)
    if can_move and vm.host == host.name and not (host.is_up or is_excused or is_explained):
        world.rules.broken("a fenced host's VMs start elsewhere", str(vm))
