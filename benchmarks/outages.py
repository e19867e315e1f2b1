"""How long do writes pause when the leader fails? Beside etcd, with default settings.

Each server has a network namespace, with one network to its peers and another to the clients. A
client tries a write on a new connection every 50 ms: through the floating IP, or at a follower.
"""

import argparse
import dataclasses
import random
import signal
import statistics
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager
from dataclasses import dataclass
from pathlib import Path

from benchmarks import machine
from benchmarks.steady_client import SteadyClient
from benchmarks.systems.on_machines import EtcdOnMachines, OnedOnMachines, running
from benchmarks.tables import Table
from lab.processes import POLL_SECONDS, BenchmarkError, wait_until
from lab.zonelab.machines import FLOATING, Network, become_root

CPUS = 2
STOPPED_SECONDS, RUNNING_SECONDS = 0.54, 0.06
GIVE_UP_SECONDS = 20.0
"""A leader that is not replaced by then counts as staying."""

SETTLE_SECONDS = (1.0, 1.5)
"""Writes go on for a random time before a fault, so that it meets every phase of the timers."""

AT_FLOATING_IP, AT_FOLLOWER = "floating IP", "follower"

System = OnedOnMachines | EtcdOnMachines


@contextmanager
def killed(system: System, leader: str) -> Iterator[None]:
    system.kill(leader, signal.SIGKILL)
    yield
    wait_until(lambda: system.has_ended(leader), "ended")


@contextmanager
def dead(system: System, leader: str) -> Iterator[None]:
    system.site.drop_packets(leader)
    yield
    system.site.repair(leader)


@contextmanager
def frozen(system: System, leader: str) -> Iterator[None]:
    system.kill(leader, signal.SIGSTOP)
    yield
    system.kill(leader, signal.SIGCONT)


@contextmanager
def limping(system: System, leader: str) -> Iterator[None]:
    is_over = threading.Event()

    def limp() -> None:
        while not is_over.is_set():
            system.kill(leader, signal.SIGSTOP)
            time.sleep(STOPPED_SECONDS)
            system.kill(leader, signal.SIGCONT)
            time.sleep(RUNNING_SECONDS)

    thread = threading.Thread(target=limp)
    thread.start()
    try:
        yield
    finally:
        is_over.set()
        thread.join()


@contextmanager
def unplugged(system: System, leader: str) -> Iterator[None]:
    system.site.unplug(leader, Network.clients)
    yield
    system.site.repair(leader)


@dataclass(frozen=True, slots=True)
class Fault:
    """What happens to the leader.

    Attributes:
        needs_transfer: no election ends it. A zone limits its transfers, so each trial gets a new
            zone.
        on_etcd: whether it applies to etcd, which has no floating IP.
    """

    title: str
    during: Callable[[System, str], AbstractContextManager[None]]
    needs_transfer: bool = False
    on_etcd: bool = True


FAULTS = {
    "kill": Fault("is killed", killed),
    "machine": Fault("dies with its machine", dead),
    "freeze": Fault("freezes", frozen),
    "limp": Fault("limps", limping, needs_transfer=True),
    "link": Fault("loses its client link", unplugged, needs_transfer=True, on_etcd=False),
}


@dataclass(frozen=True, slots=True)
class Trial:
    """Seconds, or None for what did not happen within ``GIVE_UP_SECONDS``.

    Attributes:
        pauses: each client's longest time without an acknowledgement.
        replaced: from the fault until another server led.
    """

    pauses: dict[str, float | None]
    replaced: float | None


def trial(system: System, fault: Fault) -> Trial:
    """Let the leader of a running system suffer a fault, and repair it."""
    leader = system.leader()
    others = [name for name in system.pids() if name != leader]
    load = system.writes(random.choice(others), 2)
    loads = {AT_FOLLOWER: load}
    if isinstance(system, OnedOnMachines):
        loads = {
            AT_FLOATING_IP: dataclasses.replace(load, host=FLOATING, calls=load.calls[1:])
        } | loads
    with ExitStack() as stack:
        clients = {
            name: stack.enter_context(closing(SteadyClient(each))) for name, each in loads.items()
        }
        wait_until(lambda: all(each.has_written(0) for each in clients.values()), "writable")
        time.sleep(random.uniform(*SETTLE_SECONDS))
        if not system.leads(leader):
            raise BenchmarkError(f"{leader} lost its leadership without a fault")
        with fault.during(system, leader):
            began = time.monotonic()
            led = _when(lambda: any(map(system.leads, others)), began + GIVE_UP_SECONDS)
            # Under a leader that stays, a pause has ended only if the client was served lately.
            since = led or time.monotonic() - GIVE_UP_SECONDS / 4
            end = (led or began) + GIVE_UP_SECONDS
            _when(lambda: all(each.has_written(since) for each in clients.values()), end)
            pauses = {
                name: each.longest_pause(began) if each.has_written(since) else None
                for name, each in clients.items()
            }
    system.restart()
    return Trial(pauses, None if led is None else led - began)


def _when(condition: Callable[[], bool], deadline: float) -> float | None:
    while not condition():
        if time.monotonic() > deadline:
            return None
        time.sleep(POLL_SECONDS)
    return time.monotonic()


def measure(create: Callable[[], System], fault: Fault, times: int) -> list[Trial]:
    """Repeat a fault, but not one under which the leader stayed."""
    trials: list[Trial] = []
    while len(trials) < times and all(each.replaced is not None for each in trials):
        system = create()
        with running(system):
            trials += [trial(system, fault) for _ in range(1 if fault.needs_transfer else times)]
    return trials


def _cell(values: list[float | None]) -> str:
    """Format the median, and the largest value in brackets."""
    seconds = [value for value in values if value is not None]
    if len(seconds) < len(values):
        return f"over {GIVE_UP_SECONDS:g} in {len(values) - len(seconds)} of {len(values)}"
    return f"{statistics.median(seconds):.2f} ({max(seconds):.2f})"


def add_row(table: Table, fault: Fault, system: str, trials: list[Trial]) -> None:
    pauses = (
        _cell([each.pauses[client] for each in trials]) if client in trials[0].pauses else "-"
        for client in (AT_FLOATING_IP, AT_FOLLOWER)
    )
    replaced = _cell([each.replaced for each in trials])
    table.add(fault.title, system, str(len(trials)), *pauses, replaced)


def run(faults: list[Fault], *, times: int, transfers: int, with_etcd: bool) -> Table:
    table = Table(
        "Outages, in seconds: median (longest)",
        (
            *("the leader", "system", "times"),
            *("pause at the floating IP", "pause at a follower", "until another leads"),
        ),
        "A pause is the longest time without an acknowledged write after the fault, for a client"
        " that tries a new connection every 50 ms. So it is 0.05 s if nothing happens. A dead"
        " machine's packets are dropped. A frozen process gets SIGSTOP, and a limping one is"
        f" stopped for {STOPPED_SECONDS:g} s of every {STOPPED_SECONDS + RUNNING_SECONDS:g}.",
    )
    etcd = EtcdOnMachines()
    for fault in faults:
        print(f"the leader {fault.title}", file=sys.stderr, flush=True)
        count = transfers if fault.needs_transfer else times
        add_row(table, fault, "oned", measure(lambda: OnedOnMachines(2), fault, count))
        if with_etcd and fault.on_etcd:
            if command := etcd.missing():
                table.add(fault.title, "etcd", "0", f"not installed: {command}")
            else:
                add_row(
                    table, fault, f"etcd {etcd.version()}", measure(EtcdOnMachines, fault, count)
                )
    return table


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.outages", description=__doc__)
    parser.add_argument("--only", metavar="NAME,NAME", help=f"faults of: {', '.join(FAULTS)}")
    parser.add_argument("--times", type=int, default=7, help="of each fault: %(default)s")
    parser.add_argument(
        "--transfers", type=int, default=3, help="times at most, of limp and link: %(default)s"
    )
    parser.add_argument("--no-etcd", action="store_true", help="measure only oned")
    parser.add_argument("--write-table", action="store_true", help="into benchmarks/results")
    asked = parser.parse_args()
    only = asked.only.split(",") if asked.only else list(FAULTS)
    if unknown := set(only) - set(FAULTS):
        parser.error(f"unknown: {', '.join(sorted(unknown))}; there are {', '.join(FAULTS)}")
    if min(asked.times, asked.transfers) < 1:
        parser.error("--times and --transfers must be positive")
    if asked.write_table and (asked.only or asked.no_etcd):
        parser.error("--write-table needs all faults, and etcd")
    become_root()
    cpus = machine.pin(CPUS)
    with tempfile.TemporaryDirectory(prefix="oned-benchmarks-") as name:
        found = machine.describe(Path(name), cpus)
    table = run(
        [FAULTS[name] for name in only],
        times=asked.times,
        transfers=min(asked.times, asked.transfers),
        with_etcd=not asked.no_etcd,
    )
    found.report("outages", table, write=asked.write_table)


if __name__ == "__main__":
    try:
        main()
    except BenchmarkError as error:
        sys.exit(f"benchmarks: {error}")
