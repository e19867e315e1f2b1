"""Computes in which failure domains the servers run, and where else they could.

A *failure domain* is the set of nodes with the same value of a label, the key.
"""

from collections import Counter
from collections.abc import Iterable
from functools import cached_property

from onezone_operator import naming
from onezone_operator.models.nodes import HOSTNAME, ObservedNode
from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.placement import DOMAINS_MIN, domain_keys, read_placement


class Topology:
    """A zone's servers among the cluster's nodes.

    If Nodes cannot be read, only the names of the servers' nodes are known.

    Attributes:
        recorded: the placement that is in force; None if the zone never had one.
        pods: those of the StatefulSet's replicas, without any that a scale-down removes.
        placed: the node of each server whose pod is scheduled, and not terminating.
        size: the number of servers of which no domain should hold a majority.
    """

    def __init__(self, zone: OneZone, observed: ObservedZone) -> None:
        """Index the zone's pods and their nodes, and choose ``size``, the number of servers to
        spread.
        """
        self.scheduling = zone.spec.scheduling
        self.nodes = {node.name: node for node in observed.nodes}
        self.recorded = read_placement(observed.objects.get(("StatefulSet", zone.name)))
        self._observed = observed
        self.replicas = observed.statefulset.replicas if observed.statefulset else 0
        servers = {naming.server_name(zone.name, ordinal) for ordinal in range(self.replicas)}
        self.pods = [pod for pod in observed.pods if pod.name in servers]
        self.placed = {
            pod.name: self.nodes.get(pod.node) or ObservedNode(pod.node, {HOSTNAME: pod.node})
            for pod in self.pods
            if pod.node and not pod.is_terminating
        }
        self.size = max(zone.spec.replicas, self.replicas)
        has_fourth = any(len(report.members) > DOMAINS_MIN for report in observed.reports.values())
        if self.replicas <= DOMAINS_MIN and (len(self.placed) < DOMAINS_MIN or not has_fourth):
            # The first three get a domain each: they remain after a scale-down, and the fourth
            # server may be refused.
            self.size = min(self.size, DOMAINS_MIN)

    @property
    def limit(self) -> int:
        """The most servers that one domain may hold: half of those to spread, rounded down, at
        least 1.
        """
        return max(self.size // 2, 1)

    @property
    def is_complete(self) -> bool:
        """Whether every server has a node."""
        return len(self.placed) == self.replicas

    @property
    def replaced(self) -> set[str | None]:
        """The names of the servers whose volumes a running ReplaceServer task is replacing."""
        tasks = self._observed.tasks
        return {
            task.spec.server for task in tasks if task.status.volume_uid and not task.is_finished
        }

    @cached_property
    def eligible(self) -> list[ObservedNode]:
        """The nodes that spec.scheduling allows, including those that are cordoned or down."""
        return [node for node in self.nodes.values() if node.is_eligible(self.scheduling)]

    @cached_property
    def usable(self) -> list[ObservedNode]:
        """The nodes on which a server could start now."""
        return [node for node in self.eligible if node.is_usable(self.scheduling)]

    @property
    def excess(self) -> int:
        """The number of servers above the limit, summed over the keys.

        Keys other than the host name count only if they have at least three domains.
        """
        return sum(
            max(len(self.find_majority(key)) - self.limit, 0)
            for key in domain_keys(self.scheduling)
            if key == HOSTNAME or self.has_enough(key, self.eligible)
        )

    def has_enough(self, key: str, nodes: Iterable[ObservedNode]) -> bool:
        """Return True if ``nodes`` plus the servers' current nodes have three or more values of
        ``key``.
        """
        return count_domains(key, [*nodes, *self.placed.values()]) >= DOMAINS_MIN

    def servers_beside(self, node: ObservedNode, key: str) -> list[str]:
        """Return the servers whose nodes have the same value of the label ``key`` as ``node``.

        Return [] if ``node`` lacks that label.
        """
        return [
            server
            for server, other in self.placed.items()
            if key in node.labels and other.labels.get(key) == node.labels[key]
        ]

    def find_majority(self, key: str) -> list[str]:
        """Return the servers of the domain that exceeds the limit, if one does."""
        groups = (self.servers_beside(node, key) for node in self.placed.values())
        return next((servers for servers in groups if len(servers) > self.limit), [])

    def lacks_label(self, key: str) -> bool:
        """Whether a server's node is known to lack a label, so that a limit would exclude it."""
        return any(
            node.name in self.nodes and key not in node.labels for node in self.placed.values()
        )

    def find_obstacles(self, server: str, node: ObservedNode, keys: Iterable[str]) -> list[str]:
        """Return the labels in ``keys`` whose limits would keep ``server`` off ``node``.

        That is so if the node lacks the label, or if other servers already fill its domain.
        """
        return [
            key
            for key in keys
            if key not in node.labels
            or len(set(self.servers_beside(node, key)) - {server}) >= self.limit
        ]

    def can_mount(self, server: str, node: ObservedNode) -> bool | None:
        """Whether a node can mount a server's volume; None if that is unknown."""
        terms = self._observed.volume_affinity.get(f"{naming.DATA_VOLUME}-{server}")
        return None if terms is None else not terms or node.matches(terms)

    def is_pinned_unevenly(self, server: str) -> bool:
        """Whether a server's volume keeps it out of all domains that an even spread allows."""
        if not self._observed.volume_affinity.get(f"{naming.DATA_VOLUME}-{server}"):
            return False
        key = self.scheduling.topology_key
        others = Counter(
            node.labels.get(key) for name, node in self.placed.items() if name != server
        )
        loads = [(others[node.labels[key]], node) for node in self.usable if key in node.labels]
        reachable = [load for load, node in loads if self.can_mount(server, node)]
        return bool(reachable) and min(reachable) > min(load for load, _ in loads)

    def has_node_for(self, server: str) -> bool:
        """Return True if some usable node could run ``server`` with a new volume.

        If spec.scheduling.spread is Required, that node must not end up with a majority. Also
        return True if Nodes cannot be read.
        """
        keys = [HOSTNAME] if self.scheduling.spread == "Required" else []
        return not self.nodes or any(
            not self.find_obstacles(server, node, keys) for node in self.usable
        )


def count_domains(key: str, nodes: Iterable[ObservedNode]) -> int:
    """Return the number of distinct values of the label ``key`` among ``nodes``."""
    return len({node.labels[key] for node in nodes if key in node.labels})
