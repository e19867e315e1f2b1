"""Grows one zone by fifths, and measures it when it is empty, a fifth full, and full.

The zone and the figures of each finished step stay in a directory, so a later run continues there.
"""

import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from statistics import median
from typing import NamedTuple

from benchmarks.large_zone import workload
from benchmarks.large_zone.workload import RUNNING, VMS, Leader
from benchmarks.plan import Values
from benchmarks.run import say
from benchmarks.systems.oned import Oned
from benchmarks.workloads import failover
from lab.processes import BenchmarkError, cpu_seconds, wait_until

FIFTHS = 5
PAGE = 2000
EMPTY, SMALL, FULL = "empty", "small", "full"

Figures = dict[str, Values]
"""The figures of each finished step, by its name."""

_HOLD = 2
_ROUNDS = 30
_CATCH_UP_SECONDS = 900
_ONEDB = Path(sys.executable).with_name("onedb")


class Size(NamedTuple):
    """``rest_seconds`` should be a whole monitoring interval."""

    hosts: int
    vms: int
    kills: int
    rest_seconds: float = 30


class _Zone(Oned):
    """A zone that remembers the peak memory of the servers that it kills."""

    def __init__(self) -> None:
        super().__init__()
        self._killed_mb = 0.0

    def kill(self, server: str, number: signal.Signals) -> None:
        self._killed_mb = max(self._killed_mb, workload.peak_mb(self.pids()[server]))
        super().kill(server, number)

    def peak_mb(self) -> float:
        return max(self._killed_mb, *map(workload.peak_mb, self.pids().values()))

    def number(self, server: str, name: str) -> int:
        """Return a number of a server's status; 0 while it does not answer."""
        return int((self.status(server) or {}).get(name, 0))

    def term(self) -> int:
        return max(self.number(server, "term") for server in self.listed())

    def follower(self) -> str:
        leader = self.leader()
        return next(name for name in self.listed() if name != leader)


def run(directory: Path, size: Size, *, again: bool = False) -> Figures:
    """Carry out the unfinished steps. ``again`` repeats the measurements of the full zone."""
    path, wanted = directory / "figures.json", {"hosts": size.hosts, "vms": size.vms}
    figures: Figures = json.loads(path.read_text()) if path.exists() else {"size": wanted}
    if figures["size"] != wanted:
        raise BenchmarkError(f"the zone in {directory} has another size: {figures['size']}")
    if again:
        figures = {name: it for name, it in figures.items() if not name.startswith(FULL)}
    zone = _Zone()
    try:
        zone.start(directory / "zone")
        for name, step in _steps(size):
            if name not in figures:
                term, values = zone.term(), step(zone)
                elections = zone.term() - term - values.get("kills", 0)
                figures[name] = {**values, "elections": elections, "memory": zone.peak_mb()}
                say(f"{name}: {', '.join(f'{key} {it:.4g}' for key, it in figures[name].items())}")
                (unfinished := path.with_suffix(".new")).write_text(json.dumps(figures, indent=1))
                unfinished.replace(path)
    finally:
        zone.stop()
    return figures


def _steps(size: Size) -> Iterator[tuple[str, Callable[[_Zone], Values]]]:
    yield f"{EMPTY} failover", partial(_fail_over, kills=size.kills)
    yield "hosts", partial(_add_hosts, hosts=size.hosts)
    for fifth in range(1, FIFTHS + 1):
        vms = size.vms * fifth // FIFTHS
        if not (stage := {1: SMALL, FIFTHS: FULL}.get(fifth)):
            yield f"grow {fifth}", partial(grow, vms=vms)
        else:
            yield f"create {fifth}", partial(create, vms=vms)
            yield f"start {fifth}", partial(start, vms=vms)
            yield f"{stage} rest", partial(rest, seconds=size.rest_seconds)
            yield f"{stage} reads", partial(_read, vms=vms, size=size)
            yield f"{stage} backup", _back_up
            yield f"{stage} fsck", _check
            yield f"{stage} catch-up", _catch_up
            yield f"{stage} failover", partial(_fail_over, kills=size.kills)


def _add_hosts(zone: _Zone, hosts: int) -> Values:
    workload.add_infrastructure(Leader(zone), hosts)
    return {}


def create(zone: Oned, vms: int) -> Values:
    """Create VMs on hold, while all earlier ones run and are monitored."""
    leader = Leader(zone)
    # A new leader first contacts every host, which would slow down only some of the fifths.
    wait_until(lambda: _cpu_percent(zone, 1) < 50, "at rest", 120)  # noqa: PLR2004
    return {"rate": workload.allocate(leader, vms - leader.select(f"count(*) FROM {VMS}"))}


def start(zone: Oned, vms: int) -> Values:
    leader, started = Leader(zone), time.monotonic()
    missing = vms - leader.select(f"count(*) FROM {VMS} WHERE {RUNNING}")
    held = leader.column(f"oid FROM {VMS} WHERE state = {_HOLD}")
    leader.rate("vm.action", [("release", oid) for oid in held])
    leader.wait_for(vms, VMS, RUNNING)
    return {"rate": missing / (time.monotonic() - started)}


def grow(zone: Oned, vms: int) -> Values:
    """Create VMs that start at once, which takes less time than releasing them."""
    leader, started = Leader(zone), time.monotonic()
    missing = vms - leader.select(f"count(*) FROM {VMS}")
    workload.allocate(leader, missing, hold=False)
    leader.wait_for(vms, VMS, RUNNING)
    return {"rate": missing / (time.monotonic() - started)}


def _cpu_percent(zone: Oned, seconds: float) -> float:
    leader = [zone.pids()[zone.leader()]]
    before = cpu_seconds(leader)
    time.sleep(seconds)
    return 100 * (cpu_seconds(leader) - before) / seconds


def rest(zone: Oned, seconds: float) -> Values:
    return {"cpu": _cpu_percent(zone, seconds)}


def _read(zone: _Zone, vms: int, size: Size) -> Values:
    """Pages are read throughout a monitoring interval, because the leader's load varies in it."""
    leader, length = Leader(zone), min(PAGE, size.vms // FIFTHS)
    pages = {
        "range": (vms - length, vms - 1),
        "first page": (0, -length),
        "last page": (vms - length, -length),
    }
    times = defaultdict[str, list[float]](list)
    for _ in range(_ROUNDS):
        for name, bounds in pages.items():
            times[name].append(leader.milliseconds(3, "vmpool.info", -2, *bounds, -1))
        time.sleep(size.rest_seconds / _ROUNDS * 0.75)  # The reads take the rest.
    return {
        **{name: median(each) for name, each in times.items()},
        "list": leader.milliseconds(3, "vmpool.info", -2, -1, -1, -1),
        "vm": leader.milliseconds(500, "vm.info", 0),
        "hosts": leader.milliseconds(11, "hostpool.info"),
        "body": leader.select("length(body) FROM vm_pool WHERE oid = 0") / 1000,
    }


def _back_up(zone: _Zone) -> Values:
    with tempfile.TemporaryDirectory(dir=zone.directory) as folder:
        path = Path(folder) / "zone.bck"
        return _onedb(zone, "backup", "--server", zone.endpoint(zone.leader()), str(path))


def _check(zone: _Zone) -> Values:
    return _onedb(zone, "fsck", "--sqlite", str(Leader(zone).database))


def _onedb(zone: _Zone, *words: str) -> Values:
    environment = os.environ | {"ONE_AUTH": str(zone.directory / "one_auth")}
    started = time.monotonic()
    if subprocess.call([_ONEDB, *words], env=environment, stdout=sys.__stderr__):
        raise BenchmarkError(f"onedb {' '.join(words)} has failed")
    return {"seconds": time.monotonic() - started}


def _catch_up(zone: _Zone) -> Values:
    """Replace a follower by a server with an empty disk, and wait until it has applied all."""
    follower = zone.follower()
    zone.kill(follower, signal.SIGKILL)
    wait_until(lambda: zone.has_ended(follower), "ended")
    shutil.rmtree(data := zone.directory / follower / "var")
    data.mkdir(mode=0o700)
    target, started = zone.number(zone.leader(), "applied"), time.monotonic()
    zone.start_one(follower)
    wait_until(lambda: zone.number(follower, "applied") >= target, "caught up", _CATCH_UP_SECONDS)
    seconds = time.monotonic() - started
    zone.restart()
    return {"seconds": seconds}


def _fail_over(zone: _Zone, kills: int) -> Values:
    gaps = failover.kills(zone, kills)
    if gaps.failed:
        raise BenchmarkError("no write was acknowledged after the leader was killed")
    return {"seconds": median(gaps.seconds), "longest": max(gaps.seconds), "kills": kills}
