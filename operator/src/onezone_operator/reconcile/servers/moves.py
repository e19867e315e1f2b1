"""Chooses a server to move out of a failure domain that holds a majority, and decides when.

A failure domain is a value of a node label (the key), such as one node or availability zone. A *pod
move* deletes a pod so that it is scheduled elsewhere. Each attempt is recorded on the StatefulSet
first.
"""

from dataclasses import dataclass
from datetime import datetime, timedelta

from onezone_operator.models.nodes import HOSTNAME
from onezone_operator.models.observed import ObservedPod, ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.placement import DOMAINS_MIN, domain_keys, limitable_keys
from onezone_operator.reconcile.quorum import Diagnosis
from onezone_operator.reconcile.servers.fitness import would_hand_back
from onezone_operator.reconcile.servers.maintenance_windows import find_opening
from onezone_operator.reconcile.servers.topology import Topology
from onezone_operator.resources.metadata import digest

RETRY_AFTER = timedelta(hours=1)
"""A move that did not help is repeated no sooner, and only if the usable nodes have changed."""


@dataclass(frozen=True, slots=True)
class Move:
    """A pod to delete, and the node label of the domain that it is to leave."""

    pod: ObservedPod
    key: str


def choose_move(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, now: datetime
) -> Move | None:
    """Return a move that helps to break up a majority, preferably of a follower, or else None."""
    topology = Topology(zone, observed)
    scheduling = zone.spec.scheduling
    if scheduling.spread == "Off" or topology.size < DOMAINS_MIN or not topology.is_complete:
        return None
    if has_tried_in_vain(topology, now) or _may_need_one_node(zone, observed, topology):
        return None
    leader = diagnosis.leader.name if diagnosis.leader else None
    # Without a constraint on a label, the scheduler has no reason to choose another domain.
    constrained = {constraint.topology_key for constraint in scheduling.constraints}
    constrained.update(limitable_keys(scheduling))
    for key in domain_keys(scheduling):
        crowd = topology.find_majority(key) if key in constrained else []
        movable = [
            pod for pod in topology.pods if pod.name in crowd and _can_move(topology, pod.name, key)
        ]
        if movable and len(crowd) - len(movable) <= topology.limit:
            on_one_node = topology.find_majority(HOSTNAME)
            pod = max(
                movable, key=lambda pod: (pod.name != leader, pod.name in on_one_node, pod.name)
            )
            return Move(pod, key)
    return None


def find_delay(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, move: Move, now: datetime
) -> str:
    """Return when ``move`` may start, such as "once all servers are healthy", or "" for now."""
    voters = {member.name for member in diagnosis.voters}
    unfenced = {pod.name for pod in observed.pods if not pod.is_fenced}
    if (
        diagnosis.leader is None
        or not diagnosis.is_settled
        or not voters <= diagnosis.healthy & observed.ready_servers & unfenced
        or not len(voters) == len(diagnosis.members) == len(observed.pods) == zone.spec.replicas
    ):
        return "once all servers are healthy"
    if any(node.is_cordoned for node in Topology(zone, observed).placed.values()):
        # A drain could evict a second server at the same moment.
        return "once no server's node is cordoned"
    strategy = zone.spec.update_strategy
    if not find_opening(strategy.maintenance_windows, now).is_open:
        return "in the next maintenance window"
    is_leader = move.pod.name == diagnosis.leader.name
    if is_leader and (strategy.leader != "Auto" or would_hand_back(observed, diagnosis)):
        return "once another server leads"
    return ""


def hash_nodes(topology: Topology) -> str:
    """Return a hash of the usable nodes and their domains."""
    keys = domain_keys(topology.scheduling)
    return digest([[node.name, *map(node.labels.get, keys)] for node in topology.usable])


def is_move_announced(topology: Topology) -> bool:
    """Return True if an attempt is recorded, and the pod that it is to delete still exists."""
    attempt = topology.recorded.attempt if topology.recorded else None
    return attempt is not None and any(pod.uid == attempt.pod for pod in topology.pods)


def has_tried_in_vain(topology: Topology, now: datetime) -> bool:
    """Return True if the last move did not improve the spread, and should not be retried yet.

    A retry needs ``RETRY_AFTER`` to have passed, and a change in the usable nodes.
    """
    attempt = topology.recorded.attempt if topology.recorded else None
    if attempt is None or is_move_announced(topology) or topology.excess < attempt.excess:
        return False
    is_recent = attempt.time is not None and abs(now - attempt.time) < RETRY_AFTER
    return is_recent or not topology.nodes or attempt.nodes == hash_nodes(topology)


def _can_move(topology: Topology, server: str, key: str) -> bool:
    """Return True if ``server`` could move to a node where it is not part of a majority.

    The node must be usable and able to mount its volume, and the label ``key`` must have at least
    three domains. If Nodes cannot be read, return True only if the spec requires a spread over
    ``key``, and the StatefulSet records an earlier placement.
    """
    if not topology.nodes:
        # A zone with a record has been on three nodes before, which is worth one attempt.
        is_required = (topology.scheduling.spread, topology.scheduling.topology_key) == (
            "Required",
            key,
        )
        return is_required and topology.recorded is not None
    if topology.lacks_label(key) or not topology.has_enough(key, topology.usable):
        return False
    keys = {key, *(topology.recorded.keys if topology.recorded else ())}
    return any(
        topology.can_mount(server, node) and not topology.find_obstacles(server, node, keys)
        for node in topology.usable
    )


def _may_need_one_node(zone: OneZone, observed: ObservedZone, topology: Topology) -> bool:
    """Return True if all servers run on one node and mount a common PVC.

    That PVC may be ReadWriteOnce, so no server could start on another node.
    """
    if len({node.name for node in topology.placed.values()}) != 1:
        return False
    live = observed.objects.get(("StatefulSet", zone.name))
    volumes = live["spec"]["template"]["spec"].get("volumes", ()) if live else ()
    return any("persistentVolumeClaim" in volume for volume in volumes)
