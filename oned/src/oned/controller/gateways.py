"""Keeps each gateway on two hosts that work, and has ``gateway_hosts`` send it to them."""

import asyncio
from collections import Counter, defaultdict
from itertools import batched

from oned.agent.protocol import Report
from oned.controller import gateway_hosts
from oned.controller.links import Links
from oned.controller.tasks import Tasks
from oned.model import comparison
from oned.model.calls.call import Call
from oned.model.tables.row_changes import RowChange
from oned.resources.hosts import gateway_placements
from oned.resources.hosts.gateway_placements import PLACEMENTS, Placement, Role, State
from oned.resources.hosts.model import Host
from oned.resources.networks import router_ports, vlan_ids
from oned.resources.networks.model import Network
from oned.resources.vm_sets.vrouters import gateway_differences
from oned.resources.vm_sets.vrouters.gateway_rows import GATEWAYS, RETIRED
from oned.resources.vm_sets.vrouters.model import VirtualRouter
from oned.resources.vrouters.gateways import placing
from oned.resources.vrouters.gateways.placing import Condition, Move, Site
from oned.transactions.changes import Changes
from oned.transactions.fair_scheduling import pause

MOVES_PER_ENTRY = 64
AVOIDED_MAX = 4
"""A gateway that has failed on this many hosts in one term is moved no further for failing."""

TABLES = frozenset({GATEWAYS.name, *gateway_hosts.TABLES})


class Gateways:
    """Places gateways during one term. It looks only at those that a change concerns."""

    def __init__(self, changes: Changes, links: Links, tasks: Tasks) -> None:
        self._changes = changes
        self._database = changes.services.database
        self._senders = gateway_hosts.GatewayHosts(changes, links, tasks, self._is_lost)
        self._hosts: dict[int, Host] = {}
        self._sites: dict[int, Site] = {}
        self._placements: defaultdict[int, dict[int, Placement]] = defaultdict(dict)
        self._load = Counter[int]()
        self._known = {it.oid for it in GATEWAYS.find(self._database.reader)}
        self._due = set(self._known)
        self._wanting = set[int]()
        """The gateways that another host could help."""
        self._avoided: defaultdict[int, set[int]] = defaultdict(set)
        self._has_work = asyncio.Event()
        for row in PLACEMENTS.find(self._database.reader):
            self._note(row)

    def states(self) -> Counter[State]:
        """Count the gateways in each state."""
        placed = (self._placements.get(oid, {}).values() for oid in self._known)
        return Counter(map(gateway_placements.state, placed))

    def follow_host(self, oid: int, host: Host | None) -> None:
        """Note a host's new row, or None if it is deleted."""
        former = self._hosts.pop(oid, None)
        if host:
            self._hosts[oid] = host
        self._examine(oid, answers=oid in self._changes.services.observed.hosts)
        if _reach(former) != _reach(host):
            self._senders.wake(oid, starts=False)

    def follow_report(self, oid: int, report: Report) -> None:
        """Note that a host answers, and which gateways it has."""
        if self._is_lost(oid):
            self._examine(oid, answers=True)
        self._senders.follow_report(oid, report)

    def follow(self, change: RowChange) -> None:
        """Note a changed row of ``TABLES``."""
        row = change.after or change.before or {}
        if change.table == GATEWAYS.name:
            oid = int(row["oid"] or 0)
            (self._known.add if change.after else self._known.discard)(oid)
            self._plan_again({oid})
            return
        if change.table == PLACEMENTS.name:
            placement = Placement(**row)  # type: ignore[arg-type]
            self._note(placement, exists=bool(change.after))
            self._plan_again({placement.router_id})
        elif change.table == VirtualRouter.KIND.table:
            self._plan_again(self._known & {int(row["oid"] or 0)})
        elif change.table == Network.KIND.table and self._known:
            routers = self._changes.read(router_ports.routers, int(row["oid"] or 0))
            self._plan_again(self._known & routers)
        self._senders.follow(change)

    def follow_attribute(self, name: str) -> None:
        """Note a changed system attribute. Some say what differs after a restore."""
        prefix = gateway_differences.ROWS.name("")
        if name.startswith(prefix):
            self._plan_again(self._known & {int(name.removeprefix(prefix))})
        if name.startswith((prefix, comparison.CLAIMS.name(""))):
            self._senders.outdate_all()

    async def run(self) -> None:
        """Take the next step for each gateway that a change concerns, until cancelled.

        All hosts must have been followed.
        """
        hosts = {host_id for rows in self._placements.values() for host_id in rows}
        hosts.update(it.host_id for it in RETIRED.find(self._database.reader))
        hosts.update(it.host_id for it in vlan_ids.RETIRED.find(self._database.reader))
        for host_id in sorted(hosts):
            self._senders.wake(host_id)
        while True:
            self._has_work.clear()
            for oids in batched(sorted(self._due), MOVES_PER_ENTRY, strict=False):
                await self._place(oids)
            if not self._due:
                await self._has_work.wait()

    async def _place(self, oids: tuple[int, ...]) -> None:
        """Plan the next step of some gateways, and store those steps in one entry."""
        load = self._load.copy()
        moves = []
        try:
            for oid in oids:
                self._due.discard(oid)
                if move := self._changes.read(self._plan, oid, load):
                    moves.append(move)
                await pause()
            if moves:
                await self._changes.decide(placing.carry_out, moves)
        except Exception:
            self._due.update(oids)  # for the task's next attempt
            raise

    def _plan(self, call: Call, oid: int, load: Counter[int]) -> Move | None:
        """Return a gateway's next step, if it has one, and count that in ``load``."""
        self._wanting.discard(oid)
        if (demand := placing.demand(call, oid)) is None:
            self._avoided.pop(oid, None)
            return None
        if (differing := gateway_differences.ROWS.get(call.reader, oid)) and differing.is_known:
            return None
        before = PLACEMENTS.find(call.reader, router_id=oid)
        if failed := {it.host_id for it in before if it.duty == Role.FAILED}:
            self._avoided[oid] |= failed
        avoided = self._avoided.get(oid, set())
        after = placing.plan(
            demand, before, self._sites, load, avoided, moves_failed=len(avoided) < AVOIDED_MAX
        )
        if not placing.is_content(demand, after, self._sites):
            self._wanting.add(oid)
        load.update(it.host_id for it in after if not it.is_leaving)
        load.subtract(it.host_id for it in before if not it.is_leaving)
        return None if after == before else Move(oid, before, after)

    def _note(self, row: Placement, *, exists: bool = True) -> None:
        """Keep a stored placement in memory, or forget it, and count it in its host's load."""
        rows = self._placements[row.router_id]
        if former := rows.pop(row.host_id, None):
            self._load[row.host_id] -= not former.is_leaving
        if exists:
            rows[row.host_id] = row
            self._load[row.host_id] += not row.is_leaving
        elif not rows:
            del self._placements[row.router_id]

    def _examine(self, oid: int, *, answers: bool) -> None:
        """Recompute what a host means for gateways, and plan again those that this concerns."""
        former = self._sites.pop(oid, None)
        if host := self._hosts.get(oid):
            self._sites[oid] = placing.site(host, answers=answers)
        if (site := self._sites.get(oid)) == former:
            return
        self._senders.wake(oid, starts=False)
        if self._load[oid]:
            own = PLACEMENTS.find(self._database.reader, host_id=oid)
            self._plan_again({it.router_id for it in own})
        if site is None or site.condition is Condition.FIT:
            for router_id in self._wanting:  # It may have been repaired.
                self._avoided.get(router_id, set()).discard(oid)
            self._plan_again(self._wanting)

    def _plan_again(self, oids: set[int]) -> None:
        """Have ``run`` look at these gateways."""
        if oids:
            self._due |= oids
            self._has_work.set()

    def _is_lost(self, oid: int) -> bool:
        """Return True if a host does not answer, or is being fenced."""
        return oid in self._sites and self._sites[oid].condition is Condition.LOST


def _reach(host: Host | None) -> object:
    """Return what decides whether and how a host is sent its gateways."""
    return host and (host.target, host.template.get("FENCE_STATE"))
