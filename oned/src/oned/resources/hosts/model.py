"""A host as it is stored, with its capacity."""

from dataclasses import dataclass, field
from typing import ClassVar, NamedTuple

from oned.agent.protocol import Space
from oned.model import simulated_space
from oned.model.access.acl import ObjectType
from oned.model.pools import xml
from oned.model.pools.elements import (
    ID,
    NAME,
    TEMPLATE,
    Element,
    Usual,
    constant,
    ids,
    number,
    quoted,
    text,
)
from oned.model.pools.objects import Kind, PoolObject
from oned.model.pools.xml import Body
from oned.model.tables.orders import DUMMY, SSH, Target
from oned.resources.clusters import Cluster
from oned.resources.settings.dedication_settings import VMS_THREAD
from oned.resources.settings.host_settings import RESERVED
from oned.template import types

INIT = 0
MONITORED = 2
ERROR = 3
DISABLED = 4
OFFLINE = 8

DRIVERS = {"kvm": SSH, "qemu": SSH, "dummy": DUMMY}
"""How the leader reaches a host, by its VM_MAD."""

NO_INVENTORY = "<PCI_DEVICES/><NUMA_NODES/>"
"""The placeholder in a stored body. ``inventory_xml`` replaces it for clients."""

_CAPACITY = ("MEM_USAGE", "CPU_USAGE", "TOTAL_MEM", "TOTAL_CPU", "MAX_MEM", "MAX_CPU")
_SHARE = (*_CAPACITY, "RUNNING_VMS", "VMS_THREAD")
_DISK = ("DISK_USAGE", "FREE_DISK", "MAX_DISK", "USED_DISK")
_NO_CAPACITY = dict.fromkeys((*_SHARE, *_DISK), 0) | {"VMS_THREAD": 1}
_SHARE_XML = xml.record(
    "HOST_SHARE",
    dict.fromkeys(_SHARE, "{}"),
    xml.record("DATASTORES", dict.fromkeys(_DISK, "{}")) + NO_INVENTORY,
)
_USUAL_SHARE = Usual.of(
    _SHARE_XML, read=lambda texts: dict(zip(_NO_CAPACITY, map(int, texts), strict=True))
)
_DRIVER = types.Choice(*DRIVERS)


def target_of(name: str, vm_mad: str) -> Target | None:
    """Return the driver and name by which the leader reaches a host; None for an unknown VM_MAD."""
    driver = DRIVERS.get(vm_mad)
    return Target(driver, name) if driver else None


def _write_share(share: dict[str, int]) -> str:
    """Render a host's capacity and usage counters as ``HOST_SHARE`` XML."""
    return _SHARE_XML.format(*map(share.__getitem__, _NO_CAPACITY))


def _read_share(body: Body) -> dict[str, int]:
    """Parse the capacity and usage counters in ``HOST_SHARE``. Missing ones are 0."""
    fields = body.fields("HOST_SHARE") or {}
    for inner in body.nested("HOST_SHARE"):
        fields |= inner
    return {name: int(fields.get(name) or 0) for name in _NO_CAPACITY}


class Capacity(NamedTuple):
    """An amount of CPU (in hundredths of a core), memory and disk space."""

    cpu: int
    memory_kb: int
    disk_mb: int


@dataclass(slots=True, kw_only=True)
class Host(PoolObject):
    """A host, in exactly one cluster. Its ``share`` is in KB, MB of disk and 1/100 of a core."""

    KIND: ClassVar[Kind] = Kind(
        type=ObjectType.HOST,
        root="HOST",
        elements=(
            *(ID, NAME, number("state"), number("state", "PREV_STATE")),
            *(quoted("im_mad"), quoted("vm_mad"), number("cluster_id"), text("cluster")),
            Element(
                "share", "HOST_SHARE", _write_share, _read_share, usual=_USUAL_SHARE, copy=dict
            ),
            *(ids("vms"), TEMPLATE, constant("MONITORING")),
        ),
        taken_by="HOST",
        filtered_by=("CLUSTER_ID",),
        shared=False,
    )

    state: int = INIT
    im_mad: str
    vm_mad: str
    cluster_id: int
    cluster: str
    share: dict[str, int] = field(default_factory=_NO_CAPACITY.copy)
    vms: set[int] = field(default_factory=set)

    @property
    def migration_address(self) -> str:
        """The IP address at which the host receives live migrations; "" to use its name."""
        return str(types.IP.read(self.template.get("MIGRATION_ADDRESS"), None) or "")

    @property
    def cluster_ids(self) -> frozenset[int]:
        return frozenset({self.cluster_id})

    @property
    def target(self) -> Target | None:
        """The driver and name by which the leader reaches the host; None for an unknown VM_MAD."""
        return target_of(self.name, self.vm_mad)

    @property
    def free(self) -> Capacity:
        """The CPU and memory that no VM has booked, and the measured free disk space.

        Disk space is measured instead of counted, because disks are sparse. A simulated disk always
        counts as empty.
        """
        cpu, memory = (self.share[f"MAX_{it}"] - self.share[f"{it}_USAGE"] for it in ("CPU", "MEM"))
        disk_mb = simulated_space.SIZE_MB if self._has_simulated_disk else self.share["FREE_DISK"]
        return Capacity(cpu, memory, disk_mb)

    @property
    def _has_simulated_disk(self) -> bool:
        """Whether this is a dummy host, and the dummy driver has reported its disk."""
        return self.vm_mad == DUMMY and self.share["MAX_DISK"] >= simulated_space.SIZE_MB

    def set_space(self, space: Space) -> None:
        """Set the total, used and free space of the host's disk."""
        self.share.update(
            FREE_DISK=space["free_mb"], MAX_DISK=space["total_mb"], USED_DISK=space["used_mb"]
        )

    def simulate_space(self) -> None:
        """Set a simulated disk's used space to what VMs have booked; leave a real one unchanged."""
        if self._has_simulated_disk:
            self.set_space(simulated_space.holding(self.share["DISK_USAGE"]))

    def book(self, vm_id: int, needs: Capacity, *, arrives: bool) -> None:
        """Add a VM and its ``needs`` to the host's usage if it ``arrives``, else remove them."""
        (self.vms.add if arrives else self.vms.remove)(vm_id)
        self.share["RUNNING_VMS"] = len(self.vms)
        for name, amount in zip(("CPU_USAGE", "MEM_USAGE", "DISK_USAGE"), needs, strict=True):
            self.share[name] += amount if arrives else -amount
        self.simulate_space()

    def follow(self, cluster: Cluster) -> None:
        """Set the host's cluster ID and name, and recompute MAX_CPU, MAX_MEM and VMS_THREAD.

        RESERVED_* and VMS_THREAD are read from the host's template, or else from the cluster's.
        """
        self.cluster_id = cluster.oid
        self.cluster = cluster.name
        for kind in ("CPU", "MEM"):
            name = f"RESERVED_{kind}"
            total = self.share[f"TOTAL_{kind}"]
            setting = self.template.get(name) or cluster.template.get(name)
            reserved = RESERVED[name].part_of(total, setting) if setting and total else 0
            self.share[f"MAX_{kind}"] = max(total - reserved, 0)
        per_thread = self.template.get("VMS_THREAD") or cluster.template.get("VMS_THREAD")
        self.share["VMS_THREAD"] = VMS_THREAD.read(per_thread, 1) or 1

    def normalize_template(self) -> None:
        """Set ``im_mad`` and ``vm_mad`` from the template, and write them back in canonical form.

        A driver that the template omits keeps its current value.
        """
        self.im_mad = _DRIVER.canonical(self.template.get("IM_MAD") or self.im_mad)
        self.vm_mad = _DRIVER.canonical(self.template.get("VM_MAD") or self.vm_mad)
        self.template.set("IM_MAD", self.im_mad)
        self.template.set("VM_MAD", self.vm_mad)
