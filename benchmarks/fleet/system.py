"""The simulator's host, with reports as large as those of a server with two sockets."""

import time
from typing import cast, override

from oned.agent.facets.health import HEALTH, Account, Directory, Firewall, Setup
from oned.agent.protocol import Report
from oned.agent.protocol.inventory import Device, Inventory, Node
from oned.agent.protocol.usage import DomainUsage, NodeUsage, Usage
from oned.agent.system import Facet
from proof.sim.cloud.hypervisor import Hypervisor
from proof.sim.cloud.system import SimSystem

SHUTDOWN_SECONDS = 12.0
"""How long a guest takes to power off, which keeps its order open."""

_CORES, _NODE_KB, _DEVICES = 32, 256 << 20, 64
_NAMES = "Mellanox Technologies", "MT27800 Family [ConnectX-5 Virtual Function]", "Ethernet"
_INVENTORY = Inventory(
    nodes=[
        Node(
            id=node,
            cores=[[cpu, cpu + 2 * _CORES] for cpu in range(node * _CORES, (node + 1) * _CORES)],
            memory_kb=_NODE_KB,
            pages=[(2048, 0), (1 << 20, 0)],
            distances=distances,
        )
        for node, distances in enumerate(([10, 21], [21, 10]))
    ],
    devices=[
        Device(
            address=f"0000:81:{at // 8:02x}.{at % 8}",
            ids=("15b3", "1018", "0200"),
            names=_NAMES,
            node="1",
            group=str(at),
            sriov="vf",
        )
        for at in range(_DEVICES)
    ],
)
_NODES = [
    NodeUsage(id=it["id"], free_kb=_NODE_KB, used_kb=0, free_pages=it["pages"])
    for it in _INVENTORY["nodes"]
]


class _Health:
    """The parts of the facet that the automatic check of a bridged host needs. All is well."""

    _ACCOUNT = Account("oneadmin", "oneadmin", 9869, 9869, frozenset(), frozenset())

    async def account(self) -> Account:
        return self._ACCOUNT

    async def setup(self) -> Setup:
        return Setup(self._ACCOUNT, "", None, None, has_apparmor=False, guest_rules={})

    async def version(self, _program: str) -> str:
        return ""

    async def directory(self, _path: str) -> Directory:
        return Directory(is_writable=True, read_only_mount="", closed=())

    async def require_program(self, _name: str) -> None:
        pass

    require_tool = require_login = require_program

    async def firewall(self) -> Firewall:
        return Firewall({}, frozenset())

    async def require_tunnel(self, _host: str, _address: str) -> None:
        """Simulated hosts need no tunnel."""


class FleetSystem(SimSystem):
    def __init__(self, host: Hypervisor) -> None:
        super().__init__(host)
        host.health.shutdown_seconds = SHUTDOWN_SECONDS

    @override
    def facet[T](self, facet: Facet[T]) -> T:
        return cast("T", _Health()) if facet.name == HEALTH.name else super().facet(facet)

    @override
    def now(self) -> float:
        return time.time()

    @override
    async def describe(self, hypervisor: str, *, is_first: bool) -> Report:
        report = await super().describe(hypervisor, is_first=is_first)
        clock_ms = int(1000 * time.monotonic())
        counters = dict.fromkeys(DomainUsage.__annotations__, clock_ms)
        used = cast("DomainUsage", {**counters, "disks": {"0": 2048, "1": 1}})
        report["total_cpu"], report["total_memory_kb"] = 100 * 4 * _CORES, 2 * _NODE_KB
        report["attributes"] |= {"BRIDGES": "br0", "CGROUPS_VERSION": "2", "MODELNAME": "Xeon"}
        report["inventory"], report["addresses"] = _INVENTORY, [self.host.name]
        report["usage"] = Usage(
            received=clock_ms,
            sent=clock_ms,
            clock_ms=clock_ms,
            age_seconds=0,
            domains={domain.name: used for domain in self.host.domains.values()},
            nodes=_NODES,
        )
        return report
