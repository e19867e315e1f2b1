"""What happens to hosts, guests and connections. Each fault excuses only what it explains."""

import random
from collections.abc import Callable

from proof.sim import faults
from proof.sim.cloud import lvm
from proof.sim.cloud.declarations import BOOT_FAILURES
from proof.sim.cloud.domain import Domain
from proof.sim.cloud.hypervisor import HOME, NEVER_SECONDS, Hypervisor
from proof.sim.cloud.storage import STORAGE_HOST
from proof.sim.cloud.world import HYPERVISORS, CloudWorld
from proof.sim.trial import Begin, Stop, Trial

HostFault = Callable[[CloudWorld, Hypervisor], Stop | None]

RESET_SECONDS = 0.3
"""After a power failure, until servers notice that their connections are gone."""

_AT_MOST_ONCE = ("boot", "exec", "reboot", "reset")
"""These may leave no trace, so one that is interrupted on its host is not repeated."""


def _excuse_open(world: CloudWorld, host: Hypervisor, *actions: str) -> None:
    world.judge.hosts_failed = True
    for name, order in world.judge.tables.orders.values():
        if name == host.name and order["work"]["action"] in actions:
            world.judge.excuse(order)


def _stop_guest(world: CloudWorld, host: Hypervisor, domain: Domain) -> None:
    _excuse_open(world, host, "checkpoint")
    is_only_a_copy = any(
        other is not domain and other.uuid == domain.uuid and (other.migration or other.has_locks)
        for peer in world.hosts.values()
        for other in peer.domains.values()
    )
    if not is_only_a_copy:
        world.judge.requests[world.judge.vm_in(domain).name].excused.add("POWEROFF")
    host.stop(domain)


def kill_agents(world: CloudWorld, host: Hypervisor, noticed_seconds: float = 0.001) -> None:
    _excuse_open(world, host, *_AT_MOST_ONCE)
    for connection in world.driver.to(host):
        connection.kill_agent(noticed_seconds)


def restart_switch(_world: CloudWorld, host: Hypervisor) -> None:
    host.switch.restart()


def stall_agents(world: CloudWorld, host: Hypervisor) -> Stop:
    """Pause the running agents, which keep their locks."""
    loops = [connection.agent_loop for connection in world.driver.to(host)]
    for loop in loops:
        loop.pause()

    def resume() -> None:
        for loop in loops:
            loop.resume()

    return resume


def lose_power(world: CloudWorld, host: Hypervisor) -> Stop:
    kill_agents(world, host, RESET_SECONDS)
    _excuse_open(world, host, "checkpoint")
    for vm in world.judge.tables.live_vms:
        # Its domain may have left already, but until the handover the guest dies with its source.
        if (vm.host, vm.state) == (host.name, "MIGRATE"):
            world.judge.requests[vm.name].excused.add("POWEROFF")
    for domain in list(host.domains.values()):
        _stop_guest(world, host, domain)
    for vm in world.judge.tables.vms_on(host.name):
        world.judge.requests[vm.name].lose_host()
    host.lose_power()
    return lambda: setattr(host, "is_up", True)


def lose_journal(world: CloudWorld, host: Hypervisor) -> Stop:
    """The host is installed again, and keeps only its datastores."""
    judge, start = world.judge, lose_power(world, host)
    host.files.remove(f"{HOME}/journal")
    host.files.sync(HOME)
    world.reinstalled.add(host.name)
    judge.tokens.pop(host.name, None)
    judge.results[host.name].clear()
    _excuse_open(world, host, "import", "end-upload")
    for vm in judge.tables.vms_on(host.name):
        judge.requests[vm.name].excused.update((*BOOT_FAILURES, "POWEROFF"))
    return start


def _guest_stops(world: CloudWorld, host: Hypervisor) -> None:
    if host.domains:
        domain = host.chance.choice(list(host.domains.values()))
        world.judge.requests[world.judge.vm_in(domain).name].has_stopped = True
        _stop_guest(world, host, domain)


def _guest_pauses(world: CloudWorld, host: Hypervisor) -> None:
    for domain in host.domains.values():
        world.judge.requests[world.judge.vm_in(domain).name].was_paused = True
        host.halt(domain.uuid, "paused (user)")


def _hinders_migrations(name: str) -> HostFault:
    def begin(world: CloudWorld, host: Hypervisor) -> Stop:
        world.judge.hosts_failed = True
        return _set(host.health, name, True)

    return begin


def _libvirt_down(world: CloudWorld, host: Hypervisor) -> Stop | None:
    _excuse_open(world, host, *_AT_MOST_ONCE)
    return _health("libvirt_is_down", True)(world, host)


def _foreign_directory(world: CloudWorld, host: Hypervisor) -> None:
    """Create a directory with the ID that the next VM will get."""
    if host.name != STORAGE_HOST:
        world.judge.storage.add_foreign_directory(host, len(world.judge.tables.vms))


def _former_holder(world: CloudWorld, host: Hypervisor) -> None:
    """Let a command from before the zone's restore continue to change a volume group."""
    if host.name == HYPERVISORS[-1]:
        group, commands = "vg-one-0", lvm.san_of(host.files).commands
        lock, command = f"{HOME}/journal/locks/group.{group}", (group, host.name, host.boots)
        host.files.put(f"{lock}.ticket", f"{world.former_token['history']} 1".encode())
        host.locks[lock] = {command}
        commands.append(command)
        world.outside.call_later(1, commands.remove, command)
        world.outside.call_later(1, host.release_locks, command)


def _refuses_arrivals(world: CloudWorld, host: Hypervisor) -> None:
    """Let every start fail on the hosts that the first VM is not on."""
    home = world.judge.tables.vms[0].xml.findtext("HISTORY_RECORDS/HISTORY/HOSTNAME")
    host.health.starts_fail = host.name != home


def _hang(world: CloudWorld, host: Hypervisor) -> None:
    for connection in world.driver.to(host):
        connection.fall_silent()


def _cut(world: CloudWorld, host: Hypervisor) -> Stop | None:
    for connection in world.driver.to(host):
        connection.fall_silent(0.001)
    return _route("is_cut", True)(world, host)


def _set(settings: object, name: str, value: float) -> Stop:
    setattr(settings, name, value)
    return lambda: setattr(settings, name, getattr(type(settings)(), name))


def _health(name: str, value: float) -> HostFault:
    return lambda _world, host: _set(host.health, name, value)


def _route(name: str, value: float) -> HostFault:
    return lambda world, host: _set(world.driver.routes[host.name], name, value)


def _on_some_host(fault: HostFault) -> Begin:
    """Apply a fault to a random host, usually one with an open order."""

    def begin(trial: Trial, chance: random.Random) -> Stop | None:
        world = trial.world
        assert isinstance(world, CloudWorld)
        busy = [host for host, _ in world.judge.tables.orders.values()]
        name = chance.choice([*world.hosts, *busy, *busy])
        world.note(f"on {name}")
        return fault(world, world.hosts[name])

    return begin


OF_HOSTS: dict[str, HostFault] = {
    "agent-killed": kill_agents,
    "agent-stalled": stall_agents,
    "power-lost": lose_power,
    "journal-lost": lose_journal,
    "libvirt-down": _libvirt_down,
    "guest-stops": _guest_stops,
    "guest-ignores-shutdown": _health("shutdown_seconds", NEVER_SECONDS),
    "foreign-directory": _foreign_directory,
    "slow-copies": _health("copy_seconds", 3.0),
    "slow-starts": _health("start_seconds", 2.0),
    "failing-copies": _health("copies_fail", True),
    "failing-starts": _health("starts_fail", True),
    "failing-plugs": _health("plugs_fail", True),
    "slow-unplugs": _health("unplug_seconds", 1.5),
    "ignored-unplugs": _health("unplugs_are_ignored", True),
    "busy-guests": _hinders_migrations("guests_are_busy"),
    "link-cut": _hinders_migrations("link_is_cut"),
    "host-cut-off": _cut,
    "hanging-connection": _hang,
    "late-messages": _route("delay_seconds", 2.0),
    "late-reports": _route("report_seconds", 1.5),
    "late-results": _route("result_seconds", 1.0),
    "doubled-messages": _route("double", 0.7),
    "lost-messages": _route("loss", 0.3),
}
IN_SCRIPTS = OF_HOSTS | {
    "failing-arrivals": _refuses_arrivals,
    "guest-pauses": _guest_pauses,
    "slow-lvm": _health("lvm_seconds", 0.3),
    "former-holder": _former_holder,
}
_OF_SERVERS = (
    *("crash", "kill", "stop", "pause", "power-cut"),
    *("isolate", "one-way", "transfer", "slow-disk", "full-disk", "clock-step"),
)
KINDS: dict[str, Begin] = {
    **{name: faults.KINDS[name] for name in _OF_SERVERS},
    **{name: _on_some_host(fault) for name, fault in OF_HOSTS.items()},
}
