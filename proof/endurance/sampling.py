"""Measures the servers' memory and descriptors, and their CPU time for a fixed set of calls."""

import asyncio
import time
from collections.abc import Awaitable, Callable
from itertools import count, cycle
from pathlib import Path
from typing import Any

from lab.processes import BenchmarkError, resident_bytes
from lab.zonelab.zone import Zone
from proof.chaos.clients import Caller
from proof.endurance.kinds import Item, Vms
from proof.endurance.tenants import PASSWORD
from proof.endurance.trends import Cost, Process, Sample
from proof.endurance.zone import NAMES
from proof.linearizability import Outcome

USER = "sampler"

_BATCHES = 20
_VM_LIVES = 6
_POLL_SECONDS = 0.05
_POLLS_MAX = 600


def _cpu_seconds(pid: int) -> float:
    """Return a process's CPU time by its POSIX clock. The ticks in /proc are too coarse."""
    return time.clock_gettime(~pid << 3 | 2)  # as clock_getcpuclockid(3) on Linux


def _lower_quartile(values: list[float]) -> float:
    return sorted(values)[len(values) // 4]


class Sampler:
    """Takes samples as a user with one lasting VM, whose calls go to each server in turn."""

    def __init__(self, zone: Zone, caller: Caller) -> None:
        self._zone = zone
        self._caller = caller
        self._endpoints = cycle(caller.endpoints)
        self._vms = Vms(USER)
        self._serials = count()

    async def sample(self) -> Sample:
        """Measure a healthy zone whose tenants are paused. Raise BenchmarkError if a call fails."""
        if not await self._settled_vms():
            await self._call(*self._vms.creation("lasting"))
        vm = await self._keep_oldest_vm()
        read = await self._cost(lambda: self._call("vm.info", vm))
        listing = await self._cost(lambda: self._call(*self._vms.listing()))
        write = await self._cost(
            lambda: self._call("vm.update", vm, f"SERIAL = {next(self._serials)}", 1)
        )
        life = await self._cost(self._run_and_terminate_vm, batches=_VM_LIVES, size=1)
        # The client polls a slower VM more often, so its own time for that would hide growth.
        life = Cost(life.call_seconds, write.reference_seconds)
        costs = {"a read": read, "a list": listing, "a write": write, "a VM's life": life}
        return Sample({name: await self._process(name) for name in self._zone.names}, costs)

    async def _process(self, name: str) -> Process:
        pid = self._zone.processes()[name]
        if (status := await self._zone.status(name)) is None:
            raise BenchmarkError(f"{name} does not answer")
        return Process(pid, resident_bytes(pid) / 2**20, _descriptors(pid), status["log_base"])

    async def _cost(
        self,
        work: Callable[[], Awaitable[object]],
        *,
        batches: int = _BATCHES,
        size: int = len(NAMES),
    ) -> Cost:
        """Return the CPU time that the servers and this thread need for one run of ``work``.

        By default, a batch calls each server once. The lower quartile of the batches counts, since
        background tasks and other processes only ever add time.
        """
        pids = self._zone.processes().values()
        of_servers = []
        of_client = []
        for _ in range(batches):
            servers_before = sum(map(_cpu_seconds, pids))
            client_before = time.thread_time()
            for _ in range(size):
                await work()
            of_servers.append(sum(map(_cpu_seconds, pids)) - servers_before)
            of_client.append(time.thread_time() - client_before)
        return Cost(_lower_quartile(of_servers) / size, _lower_quartile(of_client) / size)

    async def _run_and_terminate_vm(self) -> None:
        await self._call(*self._vms.creation("brief"))
        await self._keep_oldest_vm()

    async def _keep_oldest_vm(self) -> int:
        """Terminate the user's other VMs once they run, wait for their end, and return its ID."""
        oldest, *others = await self._settled_vms()
        for vm in others:
            await self._call(*self._vms.deletion(vm))
        await self._settled_vms()
        return oldest.oid

    async def _settled_vms(self) -> list[Item]:
        """Wait until no VM of the user has an open operation, and return them, oldest first."""
        for _ in range(_POLLS_MAX):
            await asyncio.sleep(_POLL_SECONDS)
            vms = list(self._vms.parse(await self._call(*self._vms.listing())))
            if not any(vm.is_busy for vm in vms):
                return sorted(vms, key=lambda vm: vm.oid)
        raise BenchmarkError(f"a VM is stuck: {vms}")

    async def _call(self, method: str, *arguments: object) -> Any:
        """Call the next server, and return the result. Raise BenchmarkError on failure."""
        answer = await self._caller.call_as(
            f"{USER}:{PASSWORD}", next(self._endpoints), f"one.{method}", *arguments
        )
        if answer.outcome is not Outcome.OK:
            raise BenchmarkError(f"one.{method}: {answer.text}")
        return answer.value


def _descriptors(pid: int) -> int:
    return len(list(Path(f"/proc/{pid}/fd").iterdir()))
