"""Plans the check of each host: which networks, datastores and other hosts to test from it.

The cost of one plan does not depend on the number of hosts.

The *needs* of a network or datastore are what it requires on a host, such as a bridge or a
directory. A storage host need not be a hypervisor.
"""

from bisect import bisect_left, insort
from collections import defaultdict
from hashlib import sha256
from typing import NamedTuple

from oned.agent.protocol.checks import DatastoreNeed, NetworkNeed, Subjects
from oned.model.calls.call import Call
from oned.model.tables.levels import Level
from oned.model.tables.orders import SSH
from oned.resources.checks import needs
from oned.resources.checks.needs import OfDatastore, OfNetwork
from oned.resources.clusters import Cluster
from oned.resources.hosts.model import OFFLINE, Host
from oned.resources.vms.ha import policy

PEERS_MAX = 4
"""The most hosts that one is compared with: its neighbours by ID, in a ring."""
LINKS_MAX = 1024
"""The most network links that are checked in a cluster. One of each kind comes first."""


class Member(NamedTuple):
    """A host that can be checked. ``device`` is a digest of its fence device; empty without one."""

    oid: int
    name: str
    role: str
    cluster: int
    has_reported: bool
    fence_agent: str
    device: str
    migration_address: str = ""


class Plan(NamedTuple):
    """What to check on one host.

    Attributes:
        twin: another host with the same fence device; empty if there is none.
        needs_device: its cluster restarts VMs, and has no other way to fence it.
        basis: changes when the host has to be checked again.
    """

    name: str
    subjects: Subjects
    host: Member | None = None
    peers: tuple[Member, ...] = ()
    twin: str = ""
    needs_device: bool = False
    skipped: tuple[str, ...] = ()
    basis: str = ""


class _Shared(NamedTuple):
    """What all hosts of a cluster have in common."""

    links: list[NetworkNeed]
    links_left_out: int
    datastores: list[OfDatastore]
    needs_devices: bool
    digest: str


class Planner:
    """Tracks hosts, networks and datastores in memory, and builds plans from them.

    ``has_changed`` is set whenever a plan may have changed.
    """

    def __init__(self) -> None:
        self.hosts: dict[int, Member] = {}
        self.has_changed = False
        self._rings: defaultdict[tuple[int, str], list[int]] = defaultdict(list)
        self._devices: defaultdict[str, set[int]] = defaultdict(set)
        self._networks: dict[int, OfNetwork] = {}
        self._datastores: dict[int, OfDatastore] = {}
        self._shared: dict[int, _Shared] = {}

    def put_host(self, oid: int, host: Host | None) -> None:
        """Update the planner's summary of host ``oid``. ``host`` is None if it was deleted.

        Sets ``has_changed`` if the summary differs from the previous one.
        """
        former = self.hosts.get(oid)
        member = _member(host)
        if former == member:
            return
        self.has_changed = True
        if former:
            del self.hosts[oid]
            self._devices[former.device].remove(oid)
            if former.has_reported:
                self._rings[former.cluster, former.role].remove(oid)
        if member:
            self.hosts[oid] = member
            self._devices[member.device].add(oid)
            if member.has_reported:
                insort(self._rings[member.cluster, member.role], oid)

    def put_network(self, oid: int, need: OfNetwork | None) -> None:
        """Record a network's needs, or forget them if ``need`` is None.

        A change clears the cached needs of all clusters, and sets ``has_changed``.
        """
        former = self._networks.pop(oid, None)
        if need:
            self._networks[oid] = need
        if former != need:
            self.forget_clusters()

    def put_datastore(self, oid: int, need: OfDatastore | None) -> None:
        """Record a datastore's needs, or forget them if ``need`` is None.

        A change clears the cached needs of all clusters, and sets ``has_changed``.
        """
        former = self._datastores.pop(oid, None)
        if need:
            self._datastores[oid] = need
        if former != need:
            self.forget_clusters()

    def forget_clusters(self) -> None:
        """Clear the cached needs of all clusters, and set ``has_changed``."""
        self._shared.clear()
        self.has_changed = True

    def plan(self, call: Call, oid: int) -> Plan | None:
        """Return the check plan of host ``oid``, or None if it is gone, offline or a dummy."""
        if (host := self.hosts.get(oid)) is None:
            return None
        shared = self._of_cluster(call, host.cluster)
        peers, others = self._peers(host)
        used = {need["id"]: need for store in shared.datastores if (need := store.on_hypervisors)}
        served = {it["id"]: it for it in self._served_by(host.name)}
        logins = {peer.name: "VMs cannot migrate" for peer in peers} | {
            datastore.login: f"Datastore {datastore.on_storage_hosts['id']}"
            for datastore in shared.datastores
            if datastore.login
        }
        subjects = Subjects(
            role=host.role,
            location=str(call.config.datastore_location),
            datastores=list((used | served).values()),
            logins=logins,
            fence_agents=sorted({peer.fence_agent for peer in peers if peer.fence_agent}),
            stamps=[
                used_need["place"] for used_need in used.values() if used_need["place"] and peers
            ],
        )
        twins = self._devices[host.device] if host.device else ()
        twin = next((self.hosts[twin_id].name for twin_id in twins if twin_id != oid), "")
        needs_device = shared.needs_devices and bool(peers)
        basis = _digest(
            *(shared.digest, subjects, host.name, host.device, bool(twin), needs_device),
            *(host.migration_address, call.has(Level.SAFE_DEFAULTS)),
        )
        skipped = [f"migration to {others} more hosts of its cluster"] if others else []
        if shared.links_left_out:
            skipped.append(f"{shared.links_left_out} more networks")
        subjects["networks"] = shared.links
        return Plan(host.name, subjects, host, peers, twin, needs_device, tuple(skipped), basis)

    def plan_storage_host(self, name: str) -> Plan | None:
        """Return the plan for a storage host that is not a host of the zone.

        Returns None if no datastore names it.
        """
        served = self._served_by(name)
        return Plan(name, Subjects(role="storage", datastores=served)) if served else None

    def _served_by(self, name: str) -> list[DatastoreNeed]:
        """Return the needs of the datastores with the storage host ``name``, sorted by ID."""
        stores = (store for store in self._datastores.values() if name in store.storage_hosts)
        return sorted((store.on_storage_hosts for store in stores), key=lambda need: need["id"])

    def _peers(self, host: Member) -> tuple[tuple[Member, ...], int]:
        """Return the hosts to compare ``host`` with, and the number of candidates left out.

        The candidates are the other hosts of its cluster that have the same driver and have
        reported their capacity. Up to ``PEERS_MAX`` with nearby IDs are chosen, wrapping around. If
        ``host`` has reported too, the next higher one comes first.
        """
        ring = self._rings[host.cluster, host.role]
        at = bisect_left(ring, host.oid)
        steps = (sign * step for step in range(1, PEERS_MAX // 2 + 1) for sign in (1, -1))
        near = dict.fromkeys(ring[(at + step) % len(ring)] for step in steps if ring)
        peers = tuple(self.hosts[it] for it in near if it != host.oid)
        return peers, len(ring) - len(peers) - host.has_reported

    def _of_cluster(self, call: Call, cluster: int) -> _Shared:
        """Return the needs that all hosts of a cluster share, and cache them."""
        if cluster not in self._shared:
            networks = (
                network
                for _, network in sorted(self._networks.items())
                if cluster in network.clusters
            )
            first: dict[str, NetworkNeed] = {}
            rest = [
                link
                for network in networks
                for link in network.links
                if first.setdefault(needs.kind_of(link), link) is not link
            ]
            links = [*first.values(), *rest]
            stores = [
                store for _, store in sorted(self._datastores.items()) if cluster in store.clusters
            ]
            self._shared[cluster] = _Shared(
                links=links[:LINKS_MAX],
                links_left_out=len({link["id"] for link in links[LINKS_MAX:]}),
                datastores=stores,
                needs_devices=_needs_devices(call, cluster),
                digest=_digest([(kind, link["id"]) for kind, link in first.items()]),
            )
        return self._shared[cluster]


def _needs_devices(call: Call, cluster: int) -> bool:
    """Return True if the hosts of a cluster need fence devices.

    They do if the cluster restarts the VMs of failed hosts, and may not fence hosts through the
    storage's blocklist instead.
    """
    if call.peek(Cluster, cluster) is None or policy.allows_blocklist(call, cluster):
        return False
    return policy.of_cluster(call, cluster) != policy.NONE


def _member(host: Host | None) -> Member | None:
    """Summarize a host for planning; None if it is missing, offline or not reached by SSH."""
    if host is None or host.state == OFFLINE or not host.target or host.target.driver != SSH:
        return None
    template = host.template
    device = ""
    if agent := template.get("FENCE_AGENT"):
        options = sorted(dict(template.vector("FENCE_OPTIONS") or {}).items())
        device = _digest(agent, template.get("FENCE_IP"), options)
    has_reported = host.share["TOTAL_CPU"] > 0
    return Member(
        host.oid,
        host.name,
        host.vm_mad,
        host.cluster_id,
        has_reported,
        agent,
        device,
        host.migration_address,
    )


def _digest(*values: object) -> str:
    """Return a hash of the values' ``repr``, as 16 hexadecimal digits."""
    return sha256(repr(values).encode()).hexdigest()[:16]
