"""Chooses a host and a system datastore for a VM, or says why there is none."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import NamedTuple, TypeVar

from oned.resources.hosts.model import Capacity

T = TypeVar("T")

_IDS_SHOWN = 10


class HostOffer(NamedTuple):
    """A host that is enabled and monitored."""

    oid: int
    cluster: int
    free: Capacity
    vms: int

    def rank(self) -> tuple[int, int, int]:
        """Sort the host with the fewest VMs first: OpenNebula's default policy, striping."""
        return self.vms, -self.free.memory_kb, self.oid


class DatastoreOffer(NamedTuple):
    """A system datastore that is enabled, as one VM sees it.

    Attributes:
        refusal: why it cannot take the VM; empty if it can.
        is_native: it has the backend of the VM's images, and is preferred.
        is_shared: the disks need no space on the host.
    """

    oid: int
    clusters: frozenset[int]
    meets_requirements: bool
    refusal: str = ""
    is_native: bool = True
    is_shared: bool = False

    def rank(self) -> tuple[bool, int]:
        return not self.is_native, self.oid

    def on_host(self, needs: Capacity) -> Capacity:
        return needs._replace(disk_mb=0) if self.is_shared else needs


class Request(NamedTuple):
    """A pending VM.

    Attributes:
        clusters: those that have all of its images and networks; None if it has neither.
        uncleared_hosts: those that have yet to remove an earlier copy of it.
        hardware_refusal: why a host's PIN_POLICY, NUMA nodes or PCI devices do not suit it.
    """

    needs: Capacity
    clusters: frozenset[int] | None
    accepts_host: Callable[[int], bool]
    has_port_on: Callable[[int], bool]
    may_use_host: Callable[[int], bool]
    may_use_datastore: Callable[[int], bool]
    uncleared_hosts: frozenset[int] = frozenset()
    has_architecture: Callable[[int], bool] = lambda _: True
    can_resume_on: Callable[[int], bool] = lambda _host: True
    hardware_refusal: Callable[[int], str] = lambda _host: ""


class Placement(NamedTuple):
    host: int
    datastore: int


class NoPlacement(Exception):
    """The text is the reason, for the VM's SCHED_MESSAGE."""


def choose(
    request: Request, hosts: Iterable[HostOffer], datastores: Sequence[DatastoreOffer]
) -> Placement:
    """Return the first host that fits. Later ones are not examined.

    Raises:
        NoPlacement: none fits.
    """
    stores: list[DatastoreOffer] = []
    lacking: dict[str, list[HostOffer]] = {}
    for host in _suitable_hosts(request, hosts):
        stores = stores or sorted(
            _suitable_datastores(request, datastores), key=DatastoreOffer.rank
        )
        for store in stores:
            if host.cluster in store.clusters:
                lack = _lack(store.on_host(request.needs), host.free)
                if not (lack := lack or request.hardware_refusal(host.oid)):
                    return Placement(host.oid, store.oid)
                lacking.setdefault(lack, []).append(host)
    reasons = [f"{what} on hosts: {_ids(lacking[what])}" for what in sorted(lacking)]
    raise NoPlacement(
        "; ".join(reasons) or "No system datastore is in the cluster of a suitable host"
    )


def _suitable_hosts(request: Request, hosts: Iterable[HostOffer]) -> Iterator[HostOffer]:
    hosts = _some(hosts, "No hosts enabled to run VMs")
    hosts = _some(
        (host for host in hosts if request.may_use_host(host.oid)),
        "User is not authorized to use any host",
    )
    hosts = _some(
        (host for host in hosts if request.clusters is None or host.cluster in request.clusters),
        "No host is in a cluster that has the VM's images and networks",
    )
    hosts = _some(
        (host for host in hosts if request.has_architecture(host.oid)),
        "No host can run the VM's architecture",
    )
    hosts = _some(
        (host for host in hosts if request.accepts_host(host.oid)),
        "No host meets SCHED_REQUIREMENTS",
    )
    hosts = _some(
        (host for host in hosts if host.oid not in request.uncleared_hosts),
        "The suitable hosts have not yet removed an earlier copy of the VM",
    )
    hosts = _some(
        (host for host in hosts if request.can_resume_on(host.oid)),
        "No suitable host has the VM_MAD with which the VM last ran",
    )
    return _some(
        (host for host in hosts if request.has_port_on(host.oid)),
        "Requested VNC port already assigned to a VM",
    )


def _suitable_datastores(
    request: Request, found: Iterable[DatastoreOffer]
) -> Iterator[DatastoreOffer]:
    found = _some(found, "No system datastores found to run VMs")
    found = _some(
        (each for each in found if request.may_use_datastore(each.oid)),
        "User is not authorized to use any system datastore",
    )
    matching = (each for each in found if each.meets_requirements)
    found = sorted(_some(matching, "No system datastore meets SCHED_DS_REQUIREMENTS"))
    return _some(
        (each for each in found if not each.refusal),
        "; ".join(each.refusal for each in found[:_IDS_SHOWN]),
    )


def _some(candidates: Iterable[T], otherwise: str) -> Iterator[T]:
    """Yield the candidates, or raise ``NoPlacement`` if there are none."""
    is_empty = True
    for candidate in candidates:
        is_empty = False
        yield candidate
    if is_empty:
        raise NoPlacement(otherwise)


def _lack(needs: Capacity, free: Capacity) -> str:
    """What a host has too little of; empty when the VM fits."""
    amounts = zip(("CPU", "MEMORY", "disk space"), needs, free, strict=True)
    return next((f"Not enough {name}" for name, needed, left in amounts if needed > left), "")


def _ids(hosts: list[HostOffer]) -> str:
    ids = sorted({host.oid for host in hosts})
    return ",".join(map(str, ids[:_IDS_SHOWN])) + (",..." if len(ids) > _IDS_SHOWN else "")
