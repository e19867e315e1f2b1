"""Evaluates the condition ServersSpread: whether one failure domain holds a majority."""

from datetime import datetime

from onezone_operator.models.nodes import AVAILABILITY_ZONE, HOSTNAME
from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.placement import DOMAINS_MIN, domain_keys
from onezone_operator.reconcile.quorum import Diagnosis
from onezone_operator.reconcile.servers.moves import choose_move, find_delay, has_tried_in_vain
from onezone_operator.reconcile.servers.placement import MAINTENANCE_WAIT, NEW_NODE_WAIT
from onezone_operator.reconcile.servers.topology import Topology
from onezone_operator.reconcile.verdict import Verdict

CONDITION = "ServersSpread"

CROWDED = frozenset({"MajorityOnOneNode", "MajorityInOneDomain"})
"""The reasons that get an Event."""

_LIMIT_ENDS = (
    f". A limit that is in the way is lifted within {NEW_NODE_WAIT.seconds // 60} minutes,"
    f" or {MAINTENANCE_WAIT.seconds // 60} if a cordoned node may return"
)

_DOMAINS = {HOSTNAME: "node", AVAILABILITY_ZONE: "availability zone"}


def judge_spread(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, now: datetime
) -> Verdict:
    """Evaluate ServersSpread, which is False if one node or domain holds a majority of the servers.

    If the cluster has fewer than three domains of a wider kind, such as availability zones, a
    majority in one of them is only mentioned in the message. The condition is Unknown during
    hibernation, with fewer than three servers, or if spreading is off and the spec has no
    constraints of its own. It is also Unknown, rather than True, while a pod finds no node.
    """
    topology = Topology(zone, observed)
    if zone.spec.hibernated:
        return Verdict("Unknown", "Hibernated", "The zone is hibernated (spec.hibernated)")
    if topology.size < DOMAINS_MIN:
        return Verdict("Unknown", "SpreadNotRequested", "The zone has fewer than three servers")
    crowded = [key for key in domain_keys(topology.scheduling) if topology.find_majority(key)]
    findings = [_describe(topology, key) for key in reversed(crowded)]
    if topology.scheduling.spread == "Off" and not topology.scheduling.topology_spread_constraints:
        message = ". ".join(["spec.scheduling.spread is Off", *findings])
        return Verdict("Unknown", "SpreadNotRequested", message)
    if topology.excess:
        message = ". ".join([*findings, _advise(zone, observed, diagnosis, topology, now)])
        if HOSTNAME in crowded:
            return Verdict("False", "MajorityOnOneNode", message)
        return Verdict("False", "MajorityInOneDomain", message)
    if waiting := [pod.name for pod in topology.pods if pod.node is None and pod.trouble]:
        message = f"No node can take {', '.join(waiting)} yet"
        if topology.recorded and topology.recorded.keys:
            message += _LIMIT_ENDS
        return Verdict("Unknown", "WaitingForNode", message)
    notes = [f"{finding}, since there are fewer than three" for finding in findings]
    return Verdict("True", "NoMajority", ". ".join(["No node holds a majority", *notes]))


def note_majority(zone: OneZone, observed: ObservedZone) -> str:
    """Return a sentence to append to a status message if a majority shares one failure domain.

    Return "" if none does, or if there are fewer than three servers or three such domains.
    """
    topology = Topology(zone, observed)
    for key in reversed(domain_keys(topology.scheduling)):
        is_crowded = topology.size >= DOMAINS_MIN and topology.find_majority(key)
        if is_crowded and topology.has_enough(key, topology.eligible):
            return f". {_describe(topology, key)}"
    return ""


def _describe(topology: Topology, key: str) -> str:
    """Return a sentence that names the majority of servers that share a value of label ``key``."""
    servers = topology.find_majority(key)
    domain = topology.placed[servers[0]].labels[key]
    return f"A majority ({', '.join(servers)}) shares the {_DOMAINS.get(key, key)} {domain}"


def _advise(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, topology: Topology, now: datetime
) -> str:
    """Return a sentence on when a server moves to break up the majority, or why none can."""
    if not topology.is_complete:
        return "Not every server has a node yet"
    if (move := choose_move(zone, observed, diagnosis, now)) is not None:
        return f"{move.pod.name} moves {find_delay(zone, observed, diagnosis, move, now) or 'next'}"
    if not topology.nodes:
        return (
            "The operator cannot read Nodes (the chart's rbac.readNodes). If there is a third node,"
            " delete the pod of a follower among them"
        )
    if not topology.has_enough(HOSTNAME, topology.usable):
        return "Fewer than three nodes are usable: add or uncordon one"
    if has_tried_in_vain(topology, now):
        return "The scheduler found no better node. The operator tries again when the nodes change"
    return (
        "Their volumes, the usable nodes or spec.scheduling allow no move."
        " A ReplaceServer task gives a server a new volume"
    )
