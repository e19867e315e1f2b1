"""Measures the servers' memory and descriptors, and their CPU time for a fixed set of calls."""

from __future__ import annotations

import asyncio
import time
import xmlrpc.client
from collections.abc import Awaitable, Callable
from itertools import count, cycle
from pathlib import Path
from statistics import fmean
from typing import Any

from lab.processes import BenchmarkError, resident_bytes
from lab.zonelab.zone import Zone
from proof.chaos.clients import Caller
from proof.endurance.kinds import Item, Vms
from proof.endurance.tenants import PASSWORD
from proof.endurance.trends import Cost, Process, Sample
from proof.linearizability import Outcome

USER = "sampler"

_CALLS = 60
_VM_LIVES = 6
_POLL_SECONDS = 0.05
_POLLS_MAX = 600
_REFERENCE = xmlrpc.client.dumps(([{"id": number} for number in range(100)],))


def _cpu_seconds(pid: int) -> float:
    """Return a process's CPU time by its POSIX clock. The ticks in /proc are too coarse."""
    return time.clock_gettime(~pid << 3 | 2)  # as clock_getcpuclockid(3) on Linux


def _reference_seconds() -> float:
    """Run a fixed computation that resembles a server's work, and return its CPU time."""
    began = time.thread_time()
    xmlrpc.client.loads(_REFERENCE)
    return time.thread_time() - began


class Sampler:
    """Takes samples as a user with one lasting VM, whose calls go to each server in turn."""

    def __init__(self, zone: Zone, caller: Caller) -> None:
        self._zone = zone
        self._caller = caller
        self._endpoints = cycle(caller.endpoints)
        self._vms = Vms(USER)
        self._serials = count()
        self._references: list[float] = []

    async def sample(self) -> Sample:
        """Measure a healthy zone whose tenants are paused. Raise BenchmarkError if a call fails."""
        if not await self._settled_vms():
            await self._call(*self._vms.creation("lasting"))
        vm = await self._keep_oldest_vm()
        costs = {
            "a read": await self._cost(lambda: self._call("vm.info", vm), _CALLS),
            "a list": await self._cost(lambda: self._call(*self._vms.listing()), _CALLS),
            "a write": await self._cost(
                lambda: self._call("vm.update", vm, f"SERIAL = {next(self._serials)}", 1), _CALLS
            ),
            "a VM's life": await self._cost(self._run_and_terminate_vm, _VM_LIVES),
        }
        return Sample({name: await self._process(name) for name in self._zone.names}, costs)

    async def _process(self, name: str) -> Process:
        pid = self._zone.processes()[name]
        if (status := await self._zone.status(name)) is None:
            raise BenchmarkError(f"{name} does not answer")
        return Process(pid, resident_bytes(pid) / 2**20, _descriptors(pid), status["log_base"])

    async def _cost(self, work: Callable[[], Awaitable[object]], times: int) -> Cost:
        """Repeat ``work``, and return its mean CPU time, with that of the reference meanwhile."""
        pids = self._zone.processes().values()
        self._references.clear()
        before = sum(map(_cpu_seconds, pids))
        for _ in range(times):
            await work()
        return Cost((sum(map(_cpu_seconds, pids)) - before) / times, fmean(self._references))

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
        """Call the next server, time the reference, and return the result of the call.

        Raises:
            BenchmarkError: the call has failed.
        """
        answer = await self._caller.call_as(
            f"{USER}:{PASSWORD}", next(self._endpoints), f"one.{method}", *arguments
        )
        if answer.outcome is not Outcome.OK:
            raise BenchmarkError(f"one.{method}: {answer.text}")
        self._references.append(_reference_seconds())
        return answer.value


def _descriptors(pid: int) -> int:
    return len(list(Path(f"/proc/{pid}/fd").iterdir()))
