"""Evaluates a VM's SCHED_* requirement and rank expressions against hosts and datastores.

If the VM has no rank, the zone's default policy applies.
"""

import re
from collections import ChainMap
from collections.abc import Iterable, Iterator

from oned.model.calls.call import Call
from oned.model.pools import xml
from oned.resources.clusters import Cluster
from oned.resources.datastores import Datastore
from oned.resources.hosts import inventory_xml, reports
from oned.resources.vms.attributes.requirements.expressions import Attributes
from oned.resources.vms.model import Vm
from oned.resources.vms.network import nics
from oned.resources.vms.scheduler import scoring
from oned.resources.vms.scheduler.choice import HostOffer
from oned.resources.vms.scheduler.networks import Candidates
from oned.resources.vms.scheduler.offers import Offers

HOSTS = "SCHED_REQUIREMENTS"
DATASTORES = "SCHED_DS_REQUIREMENTS"
RANKS = {HOSTS: "SCHED_RANK", DATASTORES: "SCHED_DS_RANK"}

_PACKING = 0
_OF_SAMPLE = re.compile("MONITORING|TIMESTAMP|(FREE|USED)_(CPU|MEMORY)|NET[RT]X", re.IGNORECASE)
_OF_INVENTORY = re.compile("PCI/|NODE/", re.IGNORECASE)

_Attributes = dict[str, list[str]]


def requirements(vm: Vm) -> dict[str, str]:
    """Return the VM's non-empty requirement and rank expressions, by attribute name."""
    return {name: text for name in (*RANKS, *RANKS.values()) if (text := vm.template.get(name))}


class Screening:
    """Finds and ranks the hosts, datastores and networks for a VM, or for no VM at all.

    Attributes:
        wanted: its ``requirements``. Hosts and datastores suit all VMs that have the same.
        networks: None unless it has NICs without a network.
        slices: each step of it does a bounded part of the work, and may raise a ``Failure``.
    """

    def __init__(self, call: Call, vm: Vm | None, offers: Offers) -> None:
        """Prepare the evaluation, which runs as the caller iterates over ``slices``."""
        self.wanted = requirements(vm) if vm else {}
        self.networks = Candidates(call, vm) if vm and nics.unconnected(vm) else None
        self.slices = self._screen(call, offers) if vm else iter(())
        self._config = call.config
        hosts = self._config.host_policy
        stores = self._config.datastore_policy
        # Packing and striping need no expression, which keeps them fast.
        defaults = {
            HOSTS: ("", "", "FREE_CPU", hosts.rank, "PRIORITY")[hosts.policy],
            DATASTORES: ("", "", stores.rank, "PRIORITY")[stores.policy],
        }
        self._ranks = {name: self.wanted.get(RANKS[name], defaults[name]) for name in RANKS}
        self._has_no_vm = vm is None
        self._scores: dict[str, dict[int, float]] = {}

    @property
    def is_single_use(self) -> bool:
        """Whether the next VM needs a new screening, even with the same requirements."""
        ranks_vary = any(it not in ("", "PRIORITY") for it in self._ranks.values())
        return ranks_vary or self._has_no_vm or self.networks is not None

    def accepts(self, requirement: str, oid: int) -> bool:
        """Return True if the host or datastore ``oid`` meets the VM's requirement, or the VM has
        none.

        ``requirement`` is "SCHED_REQUIREMENTS" for a host, and "SCHED_DS_REQUIREMENTS" for a
        datastore. Exhaust ``slices`` first, which does the evaluation.
        """
        return requirement not in self._scores or oid in self._scores[requirement]

    def ordered(self, striped: Iterable[HostOffer]) -> Iterable[HostOffer]:
        """Return the hosts best first, by the rank expression or else the zone's default policy.

        ``striped`` must have them sorted by fewest VMs. That order breaks ties.
        """
        if self._ranks[HOSTS]:
            scores = self._scores.get(HOSTS, {})
            return sorted(striped, key=lambda host: -scores.get(host.oid, 0))
        if self._config.host_policy.policy == _PACKING:
            return sorted(striped, key=lambda host: -host.vms)
        return striped

    def score(self, store: Datastore) -> float:
        """Return a datastore's rank, by an expression or else by its free space.

        Higher is better.
        """
        if self._ranks[DATASTORES]:
            return self._scores.get(DATASTORES, {}).get(store.oid, 0)
        return -store.free_mb if self._config.datastore_policy.policy == _PACKING else store.free_mb

    def _screen(self, call: Call, offers: Offers) -> Iterator[None]:
        """Record the ranks of the matching hosts and datastores, and search networks.

        Yield to pause.
        """
        stores = ((it.oid, xml.leaves(it.body())) for it in list(offers.datastores.values()))
        hosts = _host_attributes(call, offers, f"{self.wanted.get(HOSTS)} {self._ranks[HOSTS]}")
        for name, candidates in ((HOSTS, hosts), (DATASTORES, stores)):
            requirement = self.wanted.get(name, "")
            rank = self._ranks[name]
            if requirement or rank:
                self._scores[name] = yield from scoring.score(name, requirement, rank, candidates)
        if self.networks:
            yield from self.networks.search()


def _host_attributes(call: Call, offers: Offers, named: str) -> Iterator[tuple[int, Attributes]]:
    """Yield each host's ID, and the attributes that expressions can refer to.

    A host's own attributes override those of its last monitoring sample, which override its
    cluster's. The sample, PCI devices and NUMA nodes are costly to gather, and are included only if
    ``named``, the text of the expressions, mentions them.
    """
    inherited: dict[int, _Attributes] = {}
    with_sample = _OF_SAMPLE.search(named)
    with_inventory = _OF_INVENTORY.search(named)
    for host in filter(None, map(offers.hosts.get, list(offers.hosts))):  # may change in a pause
        if host.cluster_id not in inherited:
            template = call.load(Cluster, host.cluster_id).template.to_xml("CLUSTER_TEMPLATE")
            inherited[host.cluster_id] = xml.leaves(f"<HOST>{template}</HOST>")
        own = offers.attributes(host.oid)
        sample = {}
        if with_sample:
            sample = xml.leaves(reports.with_sample(call, host.oid, "<HOST><MONITORING/></HOST>"))
        if with_inventory:
            own = xml.leaves(inventory_xml.fill(call, host.oid, host.body())) | own
        yield host.oid, ChainMap[str, list[str]](own, sample, inherited[host.cluster_id])
