"""Asks the floating IP's network, as with ARP, which machine has the address, and calls it.

Each round of questions goes to ``oned.fitness.floating_ip``, which evaluates the answers.
"""

import asyncio
import time
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from oned.fitness.floating_ip import ROUND_SECONDS, FloatingIpProbe, Roles, Round, View
from oned.fitness.impairments import Finding
from oned.leader_hooks.inquiry import Inquiry
from oned.leader_hooks.runner import HookRunner
from oned.node import Node
from oned.server.probes import api_call


def roles_of(node: Node, server: str) -> Roles:
    """Return who leads and who votes, as the node of ``server`` knows it."""
    core = node.core
    voters = [member.name for member in core.configuration.members if member.voter]
    if core.is_leading:
        return Roles(server if core.serving else "", voters)
    leader = core.configuration.get(core.leader_id)
    return Roles(leader.name if leader else "", voters)


class Network(FloatingIpProbe):
    """Checks the floating IPs that the leader hook's arguments name, while hooks run."""

    def __init__(
        self,
        server: str,
        hooks: HookRunner,
        roles: Callable[[], Roles],
        caller: api_call.ApiCaller | None = None,
    ) -> None:
        addresses = {str(floating.address.ip): floating for floating in hooks.addresses or ()}
        interfaces = {ip: floating.interface for ip, floating in addresses.items()}
        super().__init__(server, interfaces, roles, time.monotonic)
        self._server = server
        self._hooks = hooks
        self._caller = caller
        for ip, watch in self.watches.items():
            watch.listens = caller.listens(ip) if caller else None
        self._inquiries = {ip: Inquiry(floating) for ip, floating in addresses.items()}
        # Its own thread neither delays the address's renewal nor queues behind a stuck disk.
        self._thread = ThreadPoolExecutor(1, thread_name_prefix="inquiry")
        self._has_peers = False
        self._is_observing = False
        self._repairs = hooks.repairs

    async def run(self) -> None:
        """Ask for each floating IP, and try the API there, until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            for ip in self.watches if self._caller else ():
                tasks.create_task(self._keep_calling(ip))
            await self._keep_asking()

    async def _keep_calling(self, ip: str) -> None:
        """Call the API through ``ip`` as the leader, or connect to it as a follower, when due."""
        assert self._caller is not None
        watch = self.watches[ip]
        while True:
            await asyncio.sleep(ROUND_SECONDS)
            if holder := watch.due_call(self._now()):
                if holder == self._server:
                    attempt = await self._caller.call(ip)
                else:
                    attempt = await api_call.connect(ip, watch.port_of(holder))
                watch.record_call(self._now(), holder, attempt)

    async def _keep_asking(self) -> None:
        """Observe and record each floating IP every ``ROUND_SECONDS``, until cancelled."""
        try:
            while self._inquiries:
                for ip, inquiry in self._inquiries.items():
                    self.record(ip, await self._observe(inquiry))
                self._is_observing = not self._hooks.is_suspended
                await asyncio.sleep(ROUND_SECONDS)
        finally:
            self._is_observing = False
            for inquiry in self._inquiries.values():
                self._thread.submit(inquiry.close)

    async def _observe(self, inquiry: Inquiry) -> Round:
        """Run one round in the thread, and return its result; empty while hooks are suspended."""
        if self._hooks.is_suspended:
            return Round()
        leads = self._roles().leader == self._server
        observe = partial(inquiry.observe, leads=leads, has_peers=self._has_peers)
        return await asyncio.get_running_loop().run_in_executor(self._thread, observe)

    def facts(self) -> dict[str, View] | None:
        """Return this server's view of each floating IP, or None while it is not observing."""
        return super().facts() if self._is_observing else None

    def judge(self, peers: Mapping[str, dict[str, View]]) -> Iterator[Finding]:
        """Yield the floating IPs' problems, and tell the hook runner if an address is missing.

        Earlier failures are forgotten after a repair of the hook, and while nothing is observed.
        """
        self._has_peers = bool(peers)
        if not self._is_observing or self._repairs != self._hooks.repairs:
            self._repairs = self._hooks.repairs
            for watch in self.watches.values():
                watch.forget_failure()
        if self._is_observing:
            yield from super().judge(peers)
        self._hooks.note_result(is_missing=any(watch.is_missing for watch in self.watches.values()))
