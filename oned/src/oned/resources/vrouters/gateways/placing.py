"""Chooses the two hosts of each gateway, and stores those choices and what hosts confirm.

A gateway leaves a host that works only once its other host can take over, so it moves in steps.
Each step follows from the stored placements and the hosts' conditions alone.
"""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from enum import Enum, auto
from heapq import nsmallest
from typing import NamedTuple

from oned.agent.protocol import requirements
from oned.agent.protocol.gateways import Status
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.pools import xml
from oned.model.tables.orders import DUMMY
from oned.resources.hosts import maintenance
from oned.resources.hosts.gateway_placements import PLACEMENTS, Placement, Role
from oned.resources.hosts.model import DISABLED, ERROR, INIT, OFFLINE, Host
from oned.resources.networks import vlan_ids
from oned.resources.networks.model import Network
from oned.resources.vm_sets.vrouters import gateway_rows
from oned.resources.vm_sets.vrouters.gateway_rows import GATEWAYS, Retired
from oned.resources.vm_sets.vrouters.model import VirtualRouter
from oned.resources.vrouters.gateways import subnets

REASON_MAX = 500

type Removal = Retired | vlan_ids.Retired


class Condition(Enum):
    """What a host means for gateways."""

    FIT = auto()
    UNDECIDED = auto()
    """It has yet to report. It keeps its gateways, and gets none."""
    UNFIT = auto()
    """It is disabled, in error or unprepared. Its gateways leave if they get another host."""
    EMPTYING = auto()
    """It is flushed or offline. Its gateways leave even if that costs their standby."""
    LOST = auto()


_STAYING = (Condition.FIT, Condition.UNDECIDED)
_WORTH = (Role.FAILED, Role.STARTING, Role.UNKNOWN, Role.STANDBY, Role.ACTIVE)
_PRIME = 65521


class Site(NamedTuple):
    """A host, as far as the choice depends on it."""

    cluster_id: int
    condition: Condition
    is_dummy: bool = False


class Demand(NamedTuple):
    """The clusters that have both networks of a gateway, and how many hosts it runs on."""

    router_id: int
    clusters: Collection[int]
    copies: int = 2


class Move(NamedTuple):
    """A gateway's placements before and after one step."""

    router_id: int
    before: Sequence[Placement]
    after: Sequence[Placement]


def site(host: Host, *, answers: bool) -> Site:
    """Describe a host. ``answers`` says that the leader has a current report of it."""
    if host.template.get("FENCE_STATE") or (host.template.get("ERROR") and not answers):
        condition = Condition.LOST
    elif host.state == OFFLINE or (
        host.state == DISABLED and host.template.get(maintenance.ATTRIBUTE)
    ):
        condition = Condition.EMPTYING
    elif host.state in (DISABLED, ERROR):
        condition = Condition.UNFIT
    elif host.state == INIT:
        condition = Condition.UNDECIDED
    else:
        is_capable = host.vm_mad == DUMMY or host.template.get(requirements.GATEWAYS) == "YES"
        condition = Condition.FIT if is_capable else Condition.UNFIT
    return Site(host.cluster_id, condition, host.vm_mad == DUMMY)


def demand(call: Call, oid: int) -> Demand | None:
    """Return what the router ``oid`` needs of hosts, or None if it is no gateway."""
    if GATEWAYS.get(call.reader, oid) is None:
        return None
    nics = call.view(VirtualRouter, oid).nics
    networks = [it for nic in nics if (it := call.peek(Network, int(nic["NETWORK_ID"])))]
    # Two hosts that cannot hear each other would both be active.
    is_alone = subnets.is_host_only(networks[0], int(nics[0]["VROUTER_AR_ID"]))
    return Demand(oid, set.intersection(*(it.clusters for it in networks)), 1 if is_alone else 2)


def plan(
    wanted: Demand,
    placements: Sequence[Placement],
    sites: Mapping[int, Site],
    load: Counter[int],
    avoided: Collection[int] = (),
    *,
    moves_failed: bool = True,
) -> list[Placement]:
    """Return a gateway's placements after its next step, sorted by host.

    ``load`` counts the gateways of each host. ``avoided`` are hosts on which this one has failed.
    With ``moves_failed``, it leaves such a host if there is another.
    """
    gone = [it for it in placements if it.is_leaving]
    kept = [it for it in placements if not it.is_leaving]
    if is_content(wanted, kept, sites):
        return sorted([*gone, *(it._replace(is_stuck=0) for it in kept)])
    spare = _spare(wanted, sites, load, {*avoided, *(it.host_id for it in placements)})
    conditions = {it.host_id: _condition(wanted, it, sites, moves_failed) for it in kept}
    kept = [_lost(it) if conditions[it.host_id] is Condition.LOST else it for it in kept]
    # The one that does least goes first, so that the gateway changes its active host only once.
    for row in sorted(kept, key=lambda it: _WORTH.index(it.duty)):
        others = [it for it in kept if it is not row]
        is_surplus = len(others) >= wanted.copies or row.host_id not in sites
        has_spare = len(spare) >= wanted.copies - len(others)
        if is_surplus or _may_leave(wanted, row, others, conditions, has_spare=has_spare):
            kept = others
            gone.append(row.leaving())
    while spare and len(kept) < wanted.copies:
        kept.append(Placement(wanted.router_id, spare.pop(0), 1 - kept[0].slot if kept else 0))
    has_relief = bool(spare) or any(
        it.duty != Role.FAILED and conditions.get(it.host_id, Condition.FIT) in _STAYING
        for it in kept
    )
    is_stuck = {oid: it is Condition.EMPTYING and not has_relief for oid, it in conditions.items()}
    return sorted([*gone, *(it._replace(is_stuck=int(is_stuck.get(it.host_id, 0))) for it in kept)])


def is_content(wanted: Demand, placements: Sequence[Placement], sites: Mapping[int, Site]) -> bool:
    """Return True if a gateway has all its hosts, and should leave none of them."""
    kept = [it for it in placements if not it.is_leaving]
    return len(kept) == wanted.copies and all(
        _condition(wanted, it, sites, moves_failed=True) in _STAYING for it in kept
    )


def _spare(
    wanted: Demand, sites: Mapping[int, Site], load: Counter[int], excluded: Collection[int]
) -> list[int]:
    """Return the two least loaded hosts that could take a gateway.

    Dummy hosts count only if its clusters have no others. Ties are broken differently for each
    gateway, so that the standbys of one host's gateways are spread too.
    """
    members = {oid: it for oid, it in sites.items() if it.cluster_id in wanted.clusters}
    is_simulated = all(it.is_dummy for it in members.values())
    fit = (
        oid
        for oid, it in members.items()
        if it.condition is Condition.FIT and it.is_dummy == is_simulated and oid not in excluded
    )
    return nsmallest(2, fit, key=lambda oid: (load[oid], hash((wanted.router_id, oid)) % _PRIME))


def _condition(
    wanted: Demand, row: Placement, sites: Mapping[int, Site], moves_failed: bool
) -> Condition:
    """Return what a host means for the gateway that it has."""
    if (host := sites.get(row.host_id)) is None or host.condition is Condition.LOST:
        return Condition.LOST
    if host.condition is Condition.EMPTYING or host.cluster_id not in wanted.clusters:
        return Condition.EMPTYING
    return Condition.UNFIT if row.duty == Role.FAILED and moves_failed else host.condition


def _lost(row: Placement) -> Placement:
    """Return a placement whose host is lost: UNKNOWN if it worked there, and otherwise FAILED."""
    if row.is_ready or row.duty == Role.UNKNOWN:
        return row._replace(duty=Role.UNKNOWN.value, reason="")
    return row._replace(duty=Role.FAILED.value, reason="The host does not answer")


def _may_leave(
    wanted: Demand,
    row: Placement,
    others: Sequence[Placement],
    conditions: Mapping[int, Condition],
    *,
    has_spare: bool,
) -> bool:
    """Return True if a gateway is to leave the host of ``row`` now.

    It keeps one host on which it may still work until another one does, since a host may be lost
    only to the zone.
    """
    condition = conditions[row.host_id]
    if condition in _STAYING:
        return False
    is_idle = row.duty in (Role.FAILED, Role.STARTING)
    if has_spare:
        is_no_worse = any(it.is_ready or it.duty == row.duty for it in others)
        return is_idle or is_no_worse or wanted.copies == 1
    is_relieved = any(
        it.is_ready and conditions[it.host_id] is not Condition.EMPTYING for it in others
    )
    return condition is Condition.EMPTYING and (is_relieved or row.duty == Role.FAILED)


def carry_out(call: Call, moves: Sequence[Move]) -> None:
    """Store these moves, except those whose gateway has changed since they were planned."""
    with Draft(call) as draft:
        for oid, before, after in moves:
            if draft.get(GATEWAYS, oid) and draft.find(PLACEMENTS, router_id=oid) == list(before):
                for row in after:
                    draft.put(PLACEMENTS, row)


def reported(row: Placement, status: Status | None) -> Placement:
    """Return a placement with the role and reason that its host has reported."""
    if status is None:
        return row._replace(duty=Role.STARTING.value, reason="")
    role = Role.__members__.get(str(status["role"]).upper(), Role.FAILED)
    if role in (Role.LEAVING, Role.UNKNOWN):
        role = Role.FAILED
    return row._replace(duty=role.value, reason=xml.printable(str(status["reason"]), REASON_MAX))


def confirm(call: Call, rows: Sequence[Placement | Removal]) -> None:
    """Store what a host has confirmed: roles, and the removal of gateways, addresses and VLANs."""
    with Draft(call) as draft:
        for row in rows:
            if isinstance(row, Retired):
                gateway_rows.confirm_removal(draft, row)
            elif isinstance(row, vlan_ids.Retired):
                if draft.get(vlan_ids.RETIRED, *row[:3]) == row:
                    draft.delete(vlan_ids.RETIRED, *row[:3])
            elif (
                stored := draft.get(PLACEMENTS, *row[:2])
            ) and stored.is_leaving == row.is_leaving:
                if row.is_leaving:
                    draft.delete(PLACEMENTS, *row[:2])
                else:
                    draft.put(PLACEMENTS, stored._replace(duty=row.duty, reason=row.reason))
