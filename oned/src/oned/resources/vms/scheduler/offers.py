"""The leader's in-memory view of the hosts and system datastores that take new VMs."""

from bisect import bisect_left, insort
from collections.abc import Iterator

from oned.model.calls.call import Call
from oned.model.pools import xml
from oned.model.pools.objects import Kind
from oned.model.tables import rows
from oned.resources.datastores import Datastore
from oned.resources.hosts.model import MONITORED, Capacity, Host
from oned.resources.vms.scheduler.choice import HostOffer


class Ranking:
    """Hosts in order of preference, kept sorted as they change."""

    def __init__(self) -> None:
        self._by_id: dict[int, HostOffer] = {}
        self._sorted: list[HostOffer] = []

    def __iter__(self) -> Iterator[HostOffer]:
        """Iterate over the hosts, first by fewest VMs and then by most free memory."""
        return iter(self._sorted)

    def __contains__(self, oid: object) -> bool:
        return oid in self._by_id

    def __getitem__(self, oid: int) -> HostOffer:
        return self._by_id[oid]

    def copy(self) -> Ranking:
        other = Ranking()
        other._by_id = self._by_id.copy()
        other._sorted = self._sorted.copy()
        return other

    def put(self, oid: int, offer: HostOffer | None) -> None:
        """Add or replace host ``oid`` at its sorted position, or remove it if ``offer`` is None."""
        if former := self._by_id.pop(oid, None):
            del self._sorted[bisect_left(self._sorted, former.rank(), key=HostOffer.rank)]
        if offer:
            self._by_id[oid] = offer
            insort(self._sorted, offer, key=HostOffer.rank)

    def book(self, oid: int, needs: Capacity) -> None:
        """Count one more VM on host ``oid``, subtract the CPU and memory in ``needs``, and re-sort
        the host.

        Disk space is not subtracted, because it is measured. Only this in-memory ranking changes.
        """
        offer = self._by_id[oid]
        cpu, memory_kb, disk_mb = offer.free
        free = Capacity(cpu - needs.cpu, memory_kb - needs.memory_kb, disk_mb)
        self.put(oid, offer._replace(free=free, vms=offer.vms + 1))


class Offers:
    """The hosts and system datastores by id, and the ranking of the hosts."""

    def __init__(self) -> None:
        self.hosts: dict[int, Host] = {}
        self.datastores: dict[int, Datastore] = {}
        self.ranking = Ranking()
        self._attributes: dict[int, dict[str, list[str]]] = {}

    def copy(self) -> Offers:
        """Return equal offers that can be changed. They share the hosts and datastores."""
        other = Offers()
        other.hosts = self.hosts.copy()
        other.datastores = self.datastores.copy()
        other.ranking = self.ranking.copy()
        other._attributes = self._attributes.copy()
        return other

    def put_host(self, oid: int, host: Host | None) -> None:
        """Add or update a host, or remove it if it is None or not MONITORED."""
        self._attributes.pop(oid, None)
        if host and host.state == MONITORED:
            self.hosts[oid] = host
            self.ranking.put(oid, HostOffer(oid, host.cluster_id, host.free, len(host.vms)))
        elif self.hosts.pop(oid, None):
            self.ranking.put(oid, None)

    def put_datastore(self, oid: int, datastore: Datastore | None) -> None:
        """Store ``datastore`` if it is an enabled system datastore. Otherwise remove ``oid``."""
        self.datastores.pop(oid, None)
        if datastore and datastore.is_system and datastore.is_enabled:
            self.datastores[oid] = datastore

    def attributes(self, oid: int) -> dict[str, list[str]]:
        """Return the attributes of a host that requirements can name; cached until it changes."""
        if oid not in self._attributes:
            host = self.hosts[oid]
            self._attributes[oid] = xml.leaves(host.body()) | {"CURRENT_VMS": [*map(str, host.vms)]}
        return self._attributes[oid]


def stored_ids(call: Call, kind: Kind) -> list[int]:
    """List the ids of all objects of a kind, without waiting for changes in flight."""
    query = rows.loose(kind.table, f"SELECT oid FROM {kind.table} ORDER BY oid")  # noqa: S608
    return [int(oid or 0) for (oid,) in call.reader.rows(query.sql)]
