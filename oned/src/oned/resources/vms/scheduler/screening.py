"""Evaluates requirements in slices, since a VM's owner decides how much they cost."""

from __future__ import annotations

import re
from collections import ChainMap
from collections.abc import Iterable, Iterator

from oned.model.calls.call import Call
from oned.model.calls.failures import action_error
from oned.model.pools import xml
from oned.resources.clusters import Cluster
from oned.resources.hosts import inventory_xml, reports
from oned.resources.vms.model import Vm
from oned.resources.vms.requirements import expressions
from oned.resources.vms.requirements.expressions import Attributes
from oned.resources.vms.requirements.patterns import Budget, TooExpensive
from oned.resources.vms.scheduler.offers import Offers

STEPS_EACH = 50_000
STEPS_MAX = 2_000_000
"""What an expression may cost on one host or datastore, and on all of them."""

SLICE_STEPS = 4000
"""Steps between two pauses: a few milliseconds."""

_LOOKUP_STEPS = 100
"""What gathering the attributes of one host costs."""

HOSTS, DATASTORES = "SCHED_REQUIREMENTS", "SCHED_DS_REQUIREMENTS"

_Attributes = dict[str, list[str]]


def requirements(vm: Vm) -> dict[str, str]:
    """Return the VM's expressions, by attribute."""
    return {name: text for name in (HOSTS, DATASTORES) if (text := vm.template.get(name))}


class Screening:
    """Finds the hosts and datastores that meet a set of ``requirements``.

    Attributes:
        slices: each step of it does a bounded part of the work. It raises a ``Failure`` for an
            expression that is malformed or too expensive.
    """

    def __init__(self, call: Call, wanted: dict[str, str], offers: Offers) -> None:
        self.wanted = wanted
        self.slices = self._screen(call, offers)
        self._accepted: dict[str, set[int]] = {}

    def accepts(self, requirement: str, oid: int) -> bool:
        return requirement not in self._accepted or oid in self._accepted[requirement]

    def _screen(self, call: Call, offers: Offers) -> Iterator[None]:
        stores = ((it.oid, xml.leaves(it.body())) for it in list(offers.datastores.values()))
        names_inventory = re.search("PCI/|NODE/", self.wanted.get(HOSTS, ""), re.IGNORECASE)
        hosts = _host_attributes(call, offers, with_inventory=bool(names_inventory))
        for name, candidates in ((HOSTS, hosts), (DATASTORES, stores)):
            try:
                if name in self.wanted:
                    yield from self._evaluate(name, candidates)
            except expressions.ExpressionError as error:
                raise action_error(f"Error in {name}: {error}") from None
            except TooExpensive:
                raise action_error(
                    f"Error in {name}: it takes more than {STEPS_EACH} steps for one candidate or"
                    f" {STEPS_MAX} for all. Use fewer comparisons or simpler patterns"
                ) from None

    def _evaluate(self, name: str, candidates: Iterable[tuple[int, Attributes]]) -> Iterator[None]:
        requirement = expressions.parse(self.wanted[name])
        accepted = self._accepted[name] = set()
        total, unpaused = Budget(STEPS_MAX), 0
        for oid, attributes in candidates:
            if requirement(attributes, budget := Budget(STEPS_EACH)):
                accepted.add(oid)
            total.spend(budget.spent)
            unpaused += budget.spent + _LOOKUP_STEPS
            if unpaused >= SLICE_STEPS:
                unpaused = 0
                yield


def _host_attributes(
    call: Call, offers: Offers, *, with_inventory: bool
) -> Iterator[tuple[int, Attributes]]:
    """Yield each host's attributes: its own, then its last report's, then its cluster's."""
    inherited: dict[int, _Attributes] = {}
    for host in filter(None, map(offers.hosts.get, list(offers.hosts))):  # may change in a pause
        if host.cluster_id not in inherited:
            template = call.load(Cluster, host.cluster_id).template.to_xml("CLUSTER_TEMPLATE")
            inherited[host.cluster_id] = xml.leaves(f"<HOST>{template}</HOST>")
        sample = xml.leaves(reports.with_sample(call, host.oid, "<HOST><MONITORING/></HOST>"))
        own = offers.attributes(host.oid)
        if with_inventory:
            own = xml.leaves(inventory_xml.fill(call, host.oid, host.body())) | own
        yield host.oid, ChainMap[str, list[str]](own, sample, inherited[host.cluster_id])
