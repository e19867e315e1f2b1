"""Plans where the VMs that leave one host go, or whether they can return. Nothing is stored.

A flush, a return, the restarts after a host's failure, and the forecasts of these all use
``Departures.place``, so they agree. It places a *party*: the affined VMs that share a host, or a VM
without any.
"""

from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from contextlib import suppress
from functools import cache
from typing import NamedTuple

from oned.model.calls.call import Call
from oned.model.calls.failures import Failure, action_error
from oned.model.calls.slices import OBJECT, Steps
from oned.resources.hosts.model import Capacity
from oned.resources.vmgroups.model import NOWHERE
from oned.resources.vms import affinity
from oned.resources.vms.capacity import demand
from oned.resources.vms.lifecycle import group_membership
from oned.resources.vms.model import Vm
from oned.resources.vms.scheduler import demands, rescheduling
from oned.resources.vms.scheduler.choice import DatastoreOffer, NoPlacement, Request, examine
from oned.resources.vms.scheduler.offers import Offers
from oned.resources.vms.scheduler.screening import Screening, requirements


class Terms(NamedTuple):
    """How the VMs of a party move.

    Attributes:
        check: raises ``Failure`` if a VM stays, whatever the other hosts are like.
        check_move: raises ``Failure`` if a VM's move to the chosen host would be refused.
        has_failed: their host is dead. If no host takes the whole party, as many go as fit on one,
            because the others run nowhere in either case.
        is_recreated: whether a VM is deployed again from its images.
        target: the ID of the only host that they may go to, if they are returning.
        assumed: the next hosts of affined VMs that have yet to be placed, by VM ID.
    """

    check: Callable[[Vm], None]
    check_move: Callable[[Vm, int], None] = lambda _vm, _host: None
    has_failed: bool = False
    is_recreated: Callable[[Vm], bool] = lambda _vm: False
    target: int | None = None
    assumed: Mapping[int, int] = {}


class _Leaver(NamedTuple):
    """A VM with its demands. ``refusal`` returns why a host does not suit it alone, or ""."""

    vm: Vm
    request: Request
    screening: Screening
    stores: Sequence[DatastoreOffer]
    refusal: Callable[[int], str]


def in_order(call: Call, vm_ids: Iterable[int]) -> Steps[list[int]]:
    """Return the IDs of the VMs that exist, in the order of ``ordered``."""
    vms = []
    for oid in vm_ids:
        if vm := Vm.load(call.reader, oid):
            vms.append(vm)
        yield OBJECT
    return [vm.oid for vm in (yield from ordered(call, vms))]


def ordered(call: Call, vms: Sequence[Vm]) -> Steps[list[Vm]]:
    """Return VMs in the order in which they get room: party by party, the most memory first.

    Parties that have affined VMs on another host come before all others, since they have no choice.
    """
    parties: dict[int, tuple[bool, int]] = {}
    for vm in vms:
        if vm.oid not in parties and group_membership.of(vm) and vm.lifecycle_state.is_on_host:
            mates, home = affinity.mates(call, vm), vm.current_history.hid
            ids = [vm.oid, *(it.vm for it in mates if it.destination == home)]
            is_free = all(it.destination in (home, NOWHERE) for it in mates)
            parties |= dict.fromkeys(ids, (is_free, min(ids)))
            yield OBJECT
    memory = {vm.oid: demand.capacity(vm).memory_kb for vm in vms}
    totals = Counter[tuple[bool, int]]()
    for oid, size in memory.items():
        totals[parties.setdefault(oid, (True, oid))] += size

    def key(vm: Vm) -> tuple[int, ...]:
        is_free, lowest = party = parties[vm.oid]
        return is_free, -totals[party], lowest, -memory[vm.oid], vm.oid

    return sorted(vms, key=key)


class Departures:
    """The next hosts of the VMs of ``host_id``. Each placed VM leaves less room for the next."""

    def __init__(self, offers: Offers, host_id: int) -> None:
        self.offers = offers
        self.host_id = host_id
        self._ranking = offers.ranking.copy()
        self._screenings: dict[Hashable, Screening] = {}
        self._targets: dict[int, int] = {}
        self._refusals: dict[int, Failure] = {}
        self._parties: dict[int, list[int]] = {}

    def has_decided(self, oid: int) -> bool:
        """Return True if VM ``oid`` has its next host, or a reason to stay."""
        return oid in self._targets or oid in self._refusals

    def party(self, oid: int) -> list[int]:
        """Return the IDs of the VMs that go with VM ``oid``, or [] if it has no next host yet.

        The VM for which ``place`` was called comes first.
        """
        return self._parties.get(oid, [])

    def place(self, call: Call, vm: Vm, terms: Terms) -> Steps[int]:
        """Return the ID of a VM's next host, or raise ``Failure`` if it stays.

        The first call for a party decides for all of its VMs, and books their room.
        """
        if not self.has_decided(vm.oid):
            terms.check(vm)
            party = [vm]
            for mate in affinity.mates(call, vm):
                if mate.destination == vm.current_history.hid and not self.has_decided(mate.vm):
                    party += filter(None, [Vm.load(call.reader, mate.vm)])
                    yield OBJECT
            party[1:] = sorted(party[1:], key=lambda it: -demand.capacity(it).memory_kb)
            decide = self._place_most if terms.has_failed else self._place_all
            yield from decide(call, party, terms)
        if vm.oid in self._refusals:
            raise self._refusals[vm.oid]
        return self._targets[vm.oid]

    def _place_all(self, call: Call, party: list[Vm], terms: Terms) -> Steps[None]:
        """Book one host for a whole party, or record for each of its VMs why it stays."""
        culprit = party[0]
        try:
            leavers: list[_Leaver] = []
            for culprit in party:
                if leavers:
                    terms.check(culprit)
                leavers.append((yield from self._leaver(call, culprit, terms)))
            culprit = party[0]
            host_id = self._choose(call, leavers, terms)
            for culprit in party:
                terms.check_move(culprit, host_id)
                yield OBJECT
        except Failure as failure:
            self._refusals |= {vm.oid: affinity.held_by(culprit.oid) for vm in party}
            self._refusals[culprit.oid] = failure
        else:
            self._book(party, host_id)

    def _place_most(self, call: Call, party: list[Vm], terms: Terms) -> Steps[None]:
        """Book one host for as many of a party's VMs as fit, and record why the others stay.

        VMs that fail ``terms.check`` stay undecided and get no room. A host that could take them
        too is preferred, since they may start on no other later.
        """
        due, idle = [], []
        for vm in party:
            try:
                leaver = yield from self._leaver(call, vm, terms)
            except Failure as failure:
                self._refusals[vm.oid] = failure
                continue
            try:
                if vm is not party[0]:
                    terms.check(vm)
                due.append(leaver)
            except Failure:
                idle.append(leaver)
        host_id = None
        if due and len(due + idle) > 1:
            with suppress(Failure):
                host_id = self._choose(call, due + idle, terms)
        going = [] if host_id is None else due
        for leaver in [] if going else due:
            try:
                host_id = self._choose(call, [leaver, *going], terms)
                going.append(leaver)
            except Failure as failure:
                self._refusals[leaver.vm.oid] = failure
            yield len(self.offers.hosts)
        if host_id is not None:
            self._book([it.vm for it in going], host_id)

    def _leaver(self, call: Call, vm: Vm, terms: Terms) -> Steps[_Leaver]:
        """Return what a VM demands of its next host. Raise ``Failure`` if a rule is invalid."""
        offers = self.offers
        key = tuple(requirements(vm).items())
        if (screening := self._screenings.get(key)) is None:
            screening = Screening(call, vm, offers)
            yield from screening.slices
            self._screenings[key] = screening
        request = demands.build_request(
            call,
            vm,
            offers,
            screening,
            keeps_memory=not terms.has_failed and rescheduling.keeps_memory(call, vm),
            planned={**terms.assumed, **self._targets} if terms.assumed else self._targets,
            counts_followers=False,
        )
        if terms.is_recreated(vm):
            stores = demands.datastores(vm, screening, offers.datastores.values())
        else:
            stores = [demands.own_datastore(call, vm)]

        def refusal(host_id: int) -> str:
            try:
                examine(request, self._ranking[host_id], stores)
            except NoPlacement as reason:
                return f"Affined VM {vm.oid}: {reason}"
            return ""

        yield OBJECT
        return _Leaver(vm, request, screening, stores, refusal)

    def _choose(self, call: Call, leavers: Sequence[_Leaver], terms: Terms) -> int:
        """Return the ID of the best host that takes all ``leavers``, or raise ``Failure``."""
        first, *others = leavers
        request = first.request
        if others:
            request = request._replace(
                group_needs=demands.total(*map(_needs_on_host, leavers)),
                refusal=cache(
                    lambda host: (
                        first.request.refusal(host)
                        or next(filter(None, (it.refusal(host) for it in others)), "")
                    )
                ),
            )
        if terms.target is None:
            hosts = first.screening.ordered(self._ranking)
            return rescheduling.first_fitting(
                call, first.vm, self.offers, request, hosts, first.stores
            )
        if terms.target not in self._ranking or terms.target not in self.offers.hosts:
            raise action_error(f"The host is not in service. See: onehost show {terms.target}")
        try:
            return examine(request, self._ranking[terms.target], first.stores).host
        except NoPlacement as reason:
            raise action_error(f"The host cannot take it back. {reason}") from None

    def _book(self, vms: Sequence[Vm], host_id: int) -> None:
        """Count VMs on their next host, for capacity and affinity."""
        ids = [vm.oid for vm in vms]
        for vm in vms:
            self._ranking.book(host_id, demand.capacity(vm))
        self._targets |= dict.fromkeys(ids, host_id)
        self._parties |= dict.fromkeys(ids, ids)


def _needs_on_host(leaver: _Leaver) -> Capacity:
    """Return the least that a VM needs of a host, with any of its system datastores."""
    needs = leaver.request.needs
    return min((store.on_host(needs) for store in leaver.stores), default=needs)
