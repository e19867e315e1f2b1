"""Plans the limits with which the scheduler keeps a majority out of one failure domain.

A *placement limit* is a topology spread constraint on the number of servers per value of a node
label (the key). The *pod placement* is the set of limits, as recorded in an annotation of the
StatefulSet.

A limit is set once there are three domains and the servers satisfy it, so it strands no volume. It
stays while nodes come and go, and is lifted only after a server has waited for a node in vain.
The scheduler enforces it even while the operator is down.
"""

from collections.abc import Collection
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import override

from onezone_operator import naming
from onezone_operator.models.nodes import HOSTNAME
from onezone_operator.models.observed import (
    Manifest,
    ObservedPod,
    ObservedStatefulSet,
    ObservedZone,
)
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.placement import DOMAINS_MIN, Attempt, Placement, limitable_keys
from onezone_operator.reconcile import effects
from onezone_operator.reconcile.effects import State
from onezone_operator.reconcile.quorum import Diagnosis, majority
from onezone_operator.reconcile.servers.moves import (
    choose_move,
    find_delay,
    hash_nodes,
    is_move_announced,
)
from onezone_operator.reconcile.servers.topology import Topology, count_domains
from onezone_operator.reconcile.steps import BEST_SERVER, HandOver, ReplacePod, Step
from onezone_operator.resources.children import Shape, build_sized_stateful_set

SCHEDULER_WAIT = timedelta(seconds=30)
"""How long a server waits if the quorum needs it, or if its volume rules out a better node."""

NEW_NODE_WAIT = timedelta(minutes=5)
"""How long a server waits for an autoscaler, or for the successor of a deleted node."""

MAINTENANCE_WAIT = timedelta(hours=1)
"""How long a server waits for a cordoned node, or if Nodes cannot be read."""


@dataclass(frozen=True, slots=True)
class SetPlacement(Step):
    """Apply the StatefulSet with another placement. No running server restarts for it."""

    event = "PlacementChanged"

    manifest: Manifest
    reason: str

    @property
    def sentence(self) -> str:
        """The step's description for users."""
        return f"Updating the placement of servers: {self.reason}"

    @override
    def effect(self, state: State) -> State:
        """No pod becomes outdated."""
        return state.with_facts(objects=effects.with_object(state, self.manifest).observed.objects)


def initial_placement(zone: OneZone, observed: ObservedZone) -> Placement | None:
    """Return the placement with which a missing StatefulSet should be created.

    Return None if the StatefulSet exists, or no limit applies. Also return None if limits might
    strand existing volumes: one without a pod may be tied to certain nodes, or more than three have
    no pod.
    """
    if observed.statefulset is not None:
        return None
    mounted = {f"{naming.DATA_VOLUME}-{pod.name}" for pod in observed.pods}
    idle = {volume.name for volume in observed.volumes} - mounted
    # Beyond three servers, the limit depends on a membership that no server reports yet.
    if len(idle) > DOMAINS_MIN or any(observed.volume_affinity.get(name) != () for name in idle):
        return None
    adopting = ObservedStatefulSet(len(observed.pods), None, is_current=True)
    topology = Topology(zone, replace(observed, statefulset=adopting))
    keys = _choose_keys(topology, Placement(), is_moving=False)
    return _build(topology, keys, None) if keys else None


def plan_limits(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, shape: Shape, now: datetime
) -> Step | None:
    """Plan to set, adjust or lift the limits, or return None.

    This needs no quorum, since lifting a limit may bring one back.
    """
    topology = Topology(zone, observed)
    if zone.spec.hibernated or not _is_steady(observed, topology):
        return None
    current = topology.recorded or Placement()
    is_moving = is_move_announced(topology) and bool(choose_move(zone, observed, diagnosis, now))
    keys = _choose_keys(topology, current, is_moving=is_moving)
    is_spread = topology.is_complete and not topology.excess
    desired = _build(topology, keys, None if is_spread else current.attempt)
    if desired != current:
        limits = f"at most {desired.limit} for each {' and '.join(keys)}"
        return _set(zone, shape, desired, limits if keys else "no limit applies")
    for pod in topology.pods:
        if lifted := _find_overdue_limits(topology, pod, keys, now):
            moved_at = current.attempt.time if current.attempt else None
            given_up = Attempt(nodes=hash_nodes(topology), time=moved_at)
            desired = _build(topology, set(keys) - set(lifted), given_up)
            reason = f"{pod.name} finds no node, so the limit for {' and '.join(lifted)} is lifted"
            return _set(zone, shape, desired, reason)
    return None


def plan_move(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, shape: Shape, now: datetime
) -> Step | None:
    """Return the next step that moves a server out of a domain with a majority, or None.

    Successive calls transfer leadership if that server leads, record the attempt and its limit on
    the StatefulSet, and delete the server's pod. None means that no move would help, or that it
    must wait.
    """
    move = choose_move(zone, observed, diagnosis, now)
    if move is None or find_delay(zone, observed, diagnosis, move, now):
        return None
    topology = Topology(zone, observed)
    if not _is_steady(observed, topology):
        return None
    if diagnosis.leader is not None and diagnosis.leader.name == move.pod.name:
        return HandOver(None, diagnosis.leader.name, None, BEST_SERVER)
    current = topology.recorded or Placement()
    # A limit could strand a server whose volume is unknown. The spec's own constraint cannot.
    keys = [*current.keys, move.key] if topology.nodes else current.keys
    attempt = current.attempt
    if attempt is None or attempt.pod != move.pod.uid:
        nodes = hash_nodes(topology)
        attempt = Attempt(nodes=nodes, excess=topology.excess, pod=move.pod.uid, time=now)
    if (desired := _build(topology, keys, attempt)) != current:
        return _set(zone, shape, desired, f"{move.pod.name} is to move")
    return ReplacePod(move.pod.name, move.pod.uid, False, f"a majority has the same {move.key}")


def _is_steady(observed: ObservedZone, topology: Topology) -> bool:
    """Return True if the StatefulSet's controller is up to date, and all its pods exist.

    A change of the limits would make a pod that is about to be created outdated.
    """
    is_observed = observed.statefulset is not None and observed.statefulset.is_current
    return is_observed and 0 < len(topology.pods) == topology.replicas


def _choose_keys(topology: Topology, current: Placement, *, is_moving: bool) -> list[str]:
    """Return the node labels that should have a limit; [] for a zone of fewer than three servers.

    While a server is moving or has no node, the labels of the ``current`` placement are kept.
    """

    def is_wanted(key: str) -> bool:
        """Return True if this node label should get or keep a limit."""
        if not topology.is_complete or is_moving:
            return key in current.keys
        # A server that gets a new volume can leave a majority, if a limit makes it.
        crowd = topology.find_majority(key)
        if (crowd and topology.replaced.isdisjoint(crowd)) or topology.lacks_label(key):
            return False
        return key in current.keys or topology.has_enough(key, topology.usable)

    if topology.size < DOMAINS_MIN:
        return []
    return list(filter(is_wanted, limitable_keys(topology.scheduling)))


def _build(topology: Topology, keys: Collection[str], attempt: Attempt | None) -> Placement:
    """Build a placement with a limit for each node label in ``keys`` that the spec lets us limit.

    ``attempt``, the record of the last try to move a server, is stored in it.
    """
    ordered = tuple(key for key in limitable_keys(topology.scheduling) if key in keys)
    is_pinned = _is_pinned(topology)
    if not ordered:
        return Placement(is_pinned=is_pinned, attempt=attempt)
    # An even spread can contradict a second limit, and allows only one server in each domain as
    # soon as fewer than three are usable.
    spread_key = topology.scheduling.topology_key
    has_spare_domain = topology.recorded is not None and topology.recorded.is_even
    if topology.nodes:
        usable = count_domains(spread_key, topology.usable)
        has_spare_domain = usable >= DOMAINS_MIN < count_domains(spread_key, topology.eligible)
    is_even = ordered == (spread_key,) and topology.limit > 1 and has_spare_domain
    return Placement(
        keys=ordered, limit=topology.limit, is_even=is_even, is_pinned=is_pinned, attempt=attempt
    )


def _is_pinned(topology: Topology) -> bool:
    """Return True if an even spread is required, but a volume's node affinity rules it out."""
    if topology.scheduling.spread != "Required":
        return False
    if topology.is_complete and topology.nodes:
        return any(map(topology.is_pinned_unevenly, topology.placed))
    # While a server is away, its empty domain says nothing about the others.
    pending = (pod.name for pod in topology.pods if pod.node is None)
    was_pinned = topology.recorded is not None and topology.recorded.is_pinned
    return was_pinned or any(map(topology.is_pinned_unevenly, pending))


def _find_overdue_limits(
    topology: Topology, pod: ObservedPod, keys: list[str], now: datetime
) -> list[str]:
    """Return those of ``keys`` whose limits should be lifted so that ``pod`` can be scheduled.

    The list avoids the host name if it can, and is then as short as possible. It is empty until the
    pod has waited long enough for a node. After that, it has all keys if Nodes cannot be read.
    """
    if not _is_waiting(pod, now) or now - pod.created <= _choose_wait(topology, pod, keys, now):
        return []
    if not topology.nodes:
        return keys
    obstacles = [
        topology.find_obstacles(pod.name, node, keys)
        for node in topology.usable
        if topology.can_mount(pod.name, node) is not False
    ]
    return min(
        filter(None, obstacles), key=lambda lifted: (HOSTNAME in lifted, len(lifted)), default=[]
    )


def _choose_wait(topology: Topology, pod: ObservedPod, keys: list[str], now: datetime) -> timedelta:
    """Return how long an unscheduled pod must wait before limits are lifted for it.

    The wait is shortest if the quorum is lost, and longest if a cordoned node may return.
    """
    absent = sum(
        _is_waiting(other, now)
        or (other.node in topology.nodes and not topology.nodes[other.node].is_ready)
        for other in topology.pods
    )
    servers = max(topology.replicas, DOMAINS_MIN)
    if servers - absent < majority(servers):
        return SCHEDULER_WAIT
    free = [node for node in topology.eligible if not topology.find_obstacles(pod.name, node, keys)]
    suitable = [node for node in free if topology.can_mount(pod.name, node) is not False]
    if not topology.nodes or any(node.is_cordoned for node in suitable):
        return MAINTENANCE_WAIT
    return SCHEDULER_WAIT if free and not suitable else NEW_NODE_WAIT


def _is_waiting(pod: ObservedPod, now: datetime) -> bool:
    """Return True if the pod has been unscheduled for longer than ``SCHEDULER_WAIT``."""
    is_pending = pod.node is None and not pod.ready and not pod.is_terminating
    return is_pending and now - pod.created > SCHEDULER_WAIT


def _set(zone: OneZone, shape: Shape, placement: Placement, reason: str) -> SetPlacement:
    """Return the step that applies the StatefulSet with this placement."""
    return SetPlacement(build_sized_stateful_set(zone, replace(shape, placement=placement)), reason)
