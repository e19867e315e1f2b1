"""Chooses a host and a system datastore for a VM, or says why there is none.

A ``Request`` describes the VM's needs, and an offer a candidate host or datastore. Nothing is
reserved here.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from typing import NamedTuple

from oned.resources.hosts.model import Capacity

type Connections = tuple[tuple[int, int], ...]
"""Pairs of a NIC_ID and a network."""

_IDS_SHOWN = 10


class HostOffer(NamedTuple):
    """A host that is enabled and monitored."""

    oid: int
    cluster: int
    free: Capacity
    vms: int

    def rank(self) -> tuple[int, int, int]:
        """Return the sort key for striping, OpenNebula's default: fewest VMs, then most free
        memory.
        """
        return self.vms, -self.free.memory_kb, self.oid


class DatastoreOffer(NamedTuple):
    """A system datastore that is enabled, as one VM sees it.

    Attributes:
        refusal: why it cannot take the VM; empty if it can.
        is_native: it has the backend of the VM's images, and is preferred.
        is_shared: the disks need no space on the host.
        score: its rank; the highest wins.
        allows_restart: another host can take the VM over from there.
    """

    oid: int
    clusters: frozenset[int]
    meets_requirements: bool
    refusal: str = ""
    is_native: bool = True
    is_shared: bool = False
    score: float = 0
    allows_restart: bool = False

    def rank(self) -> tuple[bool, float, int]:
        """Return the sort key: preferred datastores first, then by descending score, then by ID.

        A preferred (``is_native``) one usually has the same storage backend as the VM's images.
        """
        return not self.is_native, -self.score, self.oid

    def on_host(self, needs: Capacity) -> Capacity:
        """Return the part of a VM's ``needs`` that its host must provide with this datastore.

        If the datastore is shared, the disk space is 0. Otherwise ``needs`` is unchanged.
        """
        return needs._replace(disk_mb=0) if self.is_shared else needs


class Request(NamedTuple):
    """A VM that needs a host.

    Attributes:
        clusters: those that have all of its images and networks; None if it has neither.
        uncleared_hosts: those that have yet to remove an earlier copy of it.
        hardware_refusal: why a host's PIN_POLICY, NUMA nodes or PCI devices do not suit it.
        refusal: why a host's software, the VM's group or a cluster quota excludes a host.
        group_needs: its needs plus those of the affined VMs that must follow it.
        networks: chooses networks in a cluster, or raises ``NoPlacement``.
        wants_restart: in this cluster, it should restart elsewhere if its host fails.
        mount_refusal: why a host cannot reach a system datastore, or the VM's images.
        datastore_refusal: why a quota excludes a system datastore.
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
    refusal: Callable[[int], str] = lambda _host: ""
    group_needs: Capacity | None = None
    networks: Callable[[int], Connections] = lambda _cluster: ()
    wants_restart: Callable[[int], bool] = lambda _cluster: False
    mount_refusal: Callable[[int, int], str] = lambda _host, _datastore: ""
    datastore_refusal: Callable[[int], str] = lambda _datastore: ""


class Placement(NamedTuple):
    host: int
    datastore: int
    networks: Connections = ()


class NoPlacement(Exception):
    """The text is the reason, for the VM's SCHED_MESSAGE."""


class _Condition(NamedTuple):
    """A test of a host, with the reasons to give if all hosts fail it, and if one does."""

    holds: Callable[[Request, HostOffer], bool]
    for_all: str
    for_one: str


_CONDITIONS = (
    _Condition(
        lambda vm, host: vm.may_use_host(host.oid),
        "User is not authorized to use any host",
        "The VM's owner is not authorized to use it",
    ),
    _Condition(
        lambda vm, host: vm.clusters is None or host.cluster in vm.clusters,
        "No host is in a cluster that has the VM's images and networks",
        "Its cluster lacks an image or network of the VM",
    ),
    _Condition(
        lambda vm, host: vm.has_architecture(host.oid),
        "No host can run the VM's architecture",
        "It cannot run the VM's architecture",
    ),
    _Condition(
        lambda vm, host: vm.accepts_host(host.oid),
        "No host meets SCHED_REQUIREMENTS",
        "It does not meet SCHED_REQUIREMENTS",
    ),
    _Condition(
        lambda vm, host: host.oid not in vm.uncleared_hosts,
        "The suitable hosts have not yet removed an earlier copy of the VM",
        "It has not yet removed an earlier copy of the VM",
    ),
    _Condition(
        lambda vm, host: vm.can_resume_on(host.oid),
        "No suitable host has the VM_MAD with which the VM last ran",
        "It lacks the VM_MAD with which the VM last ran",
    ),
    _Condition(
        lambda vm, host: vm.has_port_on(host.oid),
        "Requested VNC port already assigned to a VM",
        "The requested VNC port is taken",
    ),
)


def choose(
    request: Request, hosts: Iterable[HostOffer], datastores: Sequence[DatastoreOffer]
) -> Placement:
    """Return a placement on the first of ``hosts`` that suits the VM, with the best datastore that
    fits.

    A VM that should restart passes over hosts where it could not, if there is another host.

    Raises:
        NoPlacement: no host suits it. The message gives the reasons.
    """
    hosts = _some(_full_ones_last(request.needs, hosts), "No hosts enabled to run VMs")
    for condition in _CONDITIONS:
        hosts = _some(filter(partial(condition.holds, request), hosts), condition.for_all)
    stores: list[DatastoreOffer] = []
    lacking: dict[str, list[HostOffer]] = {}
    for host in hosts:
        stores = stores or _suitable_datastores(request, datastores)
        if isinstance(result := _fit(request, host, stores), Placement):
            shared = [store for store in stores if store.allows_restart]
            is_local = shared and all(store.oid != result.datastore for store in shared)
            if is_local and request.wants_restart(host.cluster):
                return next(_elsewhere(request, hosts, shared, host.cluster), result)
            return result
        if result:
            lacking.setdefault(result, []).append(host)
    reasons = [f"{what} on hosts: {_ids(lacking[what])}" for what in sorted(lacking)[:_IDS_SHOWN]]
    raise NoPlacement(
        "; ".join(reasons) or "No system datastore is in the cluster of a suitable host"
    )


def _elsewhere(
    request: Request, hosts: Iterable[HostOffer], stores: list[DatastoreOffer], cluster: int
) -> Iterator[Placement]:
    """Yield the VM's placements on ``stores``, if one of them is in another ``cluster``."""
    if any(store.clusters - {cluster} for store in stores):
        fits = (_fit(request, host, stores) for host in hosts if host.cluster != cluster)
        yield from (result for result in fits if isinstance(result, Placement))


def examine(request: Request, host: HostOffer, datastores: Sequence[DatastoreOffer]) -> Placement:
    """Return the VM's placement on this host, or raise ``NoPlacement`` with the host's reason."""
    for condition in _CONDITIONS:
        if not condition.holds(request, host):
            raise NoPlacement(condition.for_one)
    result = _fit(request, host, _suitable_datastores(request, datastores))
    if isinstance(result, Placement):
        return result
    raise NoPlacement(result or "Its cluster has no suitable system datastore")


def _full_ones_last(needs: Capacity, hosts: Iterable[HostOffer]) -> Iterator[HostOffer]:
    """Yield the hosts in order, but those with too little free CPU or memory last.

    Thousands of full hosts may rank first. They matter only for the reason why none fits.
    """
    full = []
    for host in hosts:
        if needs.cpu > host.free.cpu or needs.memory_kb > host.free.memory_kb:
            full.append(host)
        else:
            yield host
    yield from full


def _fit(request: Request, host: HostOffer, stores: list[DatastoreOffer]) -> Placement | str:
    """Return a placement on this host with the first datastore that fits, or the reason for none.

    For a VM that should restart, those that allow it come first. The reason is "" if the host's
    cluster has none of ``stores``.
    """
    lack = ""
    if stores[1:] and request.wants_restart(host.cluster):
        stores = sorted(stores, key=lambda store: not store.allows_restart)
    for store in stores:
        if host.cluster not in store.clusters:
            continue
        lack = _lack_of_room(request, host, store) or request.mount_refusal(host.oid, store.oid)
        if not lack:
            reason = request.refusal(host.oid) or request.hardware_refusal(host.oid)
            try:
                return reason or Placement(host.oid, store.oid, request.networks(host.cluster))
            except NoPlacement as no_network:
                return str(no_network)
    return lack


def _lack_of_room(request: Request, host: HostOffer, store: DatastoreOffer) -> str:
    """Return why the host is too small for the VM and those that must share its host, or ""."""
    lack = _lack(store.on_host(request.needs), host.free)
    if lack or not request.group_needs:
        return lack
    lack = _lack(store.on_host(request.group_needs), host.free)
    return lack and f"{lack} for all affined VMs"


def _suitable_datastores(
    request: Request, stores: Iterable[DatastoreOffer]
) -> list[DatastoreOffer]:
    """Return the system datastores that the VM can use, best first, or raise ``NoPlacement``."""
    stores = _some(stores, "No system datastores found to run VMs")
    stores = _some(
        (store for store in stores if request.may_use_datastore(store.oid)),
        "User is not authorized to use any system datastore",
    )
    matching = (store for store in stores if store.meets_requirements)
    stores = sorted(
        store._replace(refusal=store.refusal or request.datastore_refusal(store.oid))
        for store in _some(matching, "No system datastore meets SCHED_DS_REQUIREMENTS")
    )
    usable = _some(
        (store for store in stores if not store.refusal),
        "; ".join(store.refusal for store in stores[:_IDS_SHOWN]),
    )
    return sorted(usable, key=DatastoreOffer.rank)


def _some[T](candidates: Iterable[T], otherwise: str) -> Iterator[T]:
    """Yield the candidates, or raise ``NoPlacement`` with the message ``otherwise`` if there are
    none.
    """
    is_empty = True
    for candidate in candidates:
        is_empty = False
        yield candidate
    if is_empty:
        raise NoPlacement(otherwise)


def _lack(needs: Capacity, free: Capacity) -> str:
    """Return a message such as "Not enough CPU" for the first shortage, or "" if there is none."""
    amounts = zip(("CPU", "MEMORY", "disk space"), needs, free, strict=True)
    return next((f"Not enough {name}" for name, needed, left in amounts if needed > left), "")


def _ids(hosts: list[HostOffer]) -> str:
    """Join the ten lowest host IDs with commas, for a message."""
    ids = sorted({host.oid for host in hosts})
    return ",".join(map(str, ids[:_IDS_SHOWN])) + (",..." if len(ids) > _IDS_SHOWN else "")
