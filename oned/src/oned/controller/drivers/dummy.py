"""Hosts that do nothing and always succeed, for trials without a hypervisor.

They keep no state beyond a connection, because a new leader would not have it. So they never claim
to know which domains run, and a VM stays in the state that its last operation left it in. They
report no usage: the leader derives that from their VMs and images
(``oned.resources.usage.simulation``).
"""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import suppress

from oned.agent.protocol import Order, Query, Report, Result, Token
from oned.agent.protocol.backups import DUMMY_SOURCE
from oned.agent.protocol.gateways import KeepGateways, Status
from oned.agent.protocol.guests import Ending
from oned.agent.protocol.inventory import Device, Inventory, Node
from oned.agent.protocol.marketplaces import PRETENDED_MD5
from oned.agent.protocol.records import Page
from oned.agent.protocol.usage import NodeUsage, Usage
from oned.model import simulated_space

IMAGE_MB = 1024
_REMOVE_SECONDS = 0.3
"""Ansible's one_image crashes unless its first poll still finds a deleted image, in DELETE."""
_COMMAND_SECONDS = 2.0
"""Long enough for a client to cancel a command in a guest."""
_DETAILS: dict[str, dict[str, object]] = {
    "exec": {"pid": 1},
    "exec-cancel": {"killed": True},
    "publish": {"md5": PRETENDED_MD5},
}
_CPU = 8 * 100
_MEMORY_KB = 16 * 1024 * 1024
_SPACE = simulated_space.holding(0)
_GPU = ("10de", "0863", "0302"), ("NVIDIA Corporation", "Dummy GPU", "3D controller")
_NIC = ("15b3", "1016", "0200"), ("Mellanox Technologies", "Dummy NIC", "Ethernet controller")

INVENTORY = Inventory(
    nodes=[
        Node(
            id=number,
            cores=[[cpu, cpu + 4] for cpu in (2 * number, 2 * number + 1)],
            memory_kb=_MEMORY_KB // 2,
            pages=[(2048, 1024), (1024 * 1024, 0)],
            distances=distances,
        )
        for number, distances in enumerate(([10, 20], [20, 10]))
    ],
    devices=[
        Device(address=address, ids=ids, names=names, node=node, group=group, sriov=sriov)
        for address, (ids, names), node, group, sriov in (
            ("0000:02:00.0", _GPU, "0", "1", "no"),
            ("0000:81:00.2", _NIC, "1", "2", "vf"),
            ("0000:81:00.3", _NIC, "1", "3", "vf"),
        )
    ],
)
_IDLE_NODES = [
    NodeUsage(id=node["id"], free_kb=node["memory_kb"], used_kb=0, free_pages=node["pages"])
    for node in INVENTORY["nodes"]
]


class DummyDriver:
    async def prepare(self) -> None:
        """Do nothing: there is nothing to load."""

    async def connect(self, host: str, token: Token) -> DummyConnection:
        del token
        return DummyConnection(host)


class DummyConnection:
    def __init__(self, host: str) -> None:
        self._host = host
        self._gateways: dict[str, Status] = {}
        self._changed = asyncio.Event()

    async def run(self, order: Order, progress: Callable[[str], None]) -> Result:
        """Return a made-up successful result for an order, for some actions after a delay."""
        del progress
        work = order["work"]
        if work["action"] == "import":
            return Result(outcome="done", format="raw", size_mb=work["size_mb"])
        if work["action"] == "create":
            disk = work["disk"]
            return Result(outcome="done", format=disk["format"], size_mb=disk["size_mb"])
        if work["action"] in {"boot", "shutdown", "destroy"}:
            return Result(outcome="done", running=work["action"] == "boot")
        if work["action"] in {"capture", "store-backup", "merge-backups"}:
            return Result(outcome="done", size_mb=IMAGE_MB, details={"source": DUMMY_SOURCE})
        if work["action"] == "await-backup":
            await asyncio.sleep(order["timeout_seconds"])
        if work["action"] in {"remove", "publish", "delete-backups"}:
            await asyncio.sleep(_REMOVE_SECONDS)
        if details := _DETAILS.get(work["action"]):
            return Result(outcome="done", details={**details})
        return Result(outcome="done")

    async def ask(self, query: Query) -> Result:
        """Return a made-up successful answer to a query."""
        if query["query"] == "stat":
            return Result(outcome="done", size_mb=IMAGE_MB)
        if query["query"] == "survey-vms":
            page = Page(directories=[], domains=[], unlisted=[], errors={}, next="")
            return Result(outcome="done", details={**page})
        if query["query"] == "survey-gateways":  # No restore can harm a pretended gateway.
            return Result(outcome="done", details={"gateways": []})
        if query["query"] == "gateways":
            return self._keep_gateways(query)
        if query["query"] == "command":
            await asyncio.sleep(_COMMAND_SECONDS)
            ending = Ending(code="0", stdout=[], stderr=[], is_truncated=False)
            return Result(outcome="done", details={**ending})
        return Result(outcome="done", space=_SPACE.copy())

    def _keep_gateways(self, query: KeepGateways) -> Result:
        """Note the wanted gateways, and confirm them. One of rank 0 or without a peer is active."""
        kept = {key: it for key, it in self._gateways.items() if key in query["wanted"]}
        for gateway in query["gateways"]:
            is_active = gateway["rank"] == 0 or gateway["peer"] is None
            kept[str(gateway["id"])] = Status(
                generation=gateway["generation"],
                role="active" if is_active else "standby",
                reason="",
            )
        if kept != self._gateways:
            self._gateways = kept
            self._changed.set()
        return Result(outcome="done", details={"gateways": kept})

    async def reports(
        self, *, hypervisor: str, datastores: str, interval_seconds: float
    ) -> AsyncIterator[Report]:
        """Yield the report of an idle host now, at each interval, and when its gateways change."""
        del datastores
        while True:
            self._changed.clear()
            report = Report(
                total_cpu=_CPU,
                used_cpu=0,
                total_memory_kb=_MEMORY_KB,
                used_memory_kb=0,
                space=_SPACE.copy(),
                attributes={"ARCH": "x86_64", "HOSTNAME": self._host, "HYPERVISOR": hypervisor},
                domains=None,
                directories=[],
                problems=[],
                warnings=[],
                inventory=INVENTORY,
                usage=Usage(
                    received=0, sent=0, clock_ms=0, age_seconds=0, domains={}, nodes=_IDLE_NODES
                ),
            )
            if self._gateways:
                report["gateways"] = self._gateways
            yield report
            with suppress(TimeoutError):
                async with asyncio.timeout(interval_seconds):
                    await self._changed.wait()

    def close(self) -> None:
        """Do nothing: there is nothing to close."""
