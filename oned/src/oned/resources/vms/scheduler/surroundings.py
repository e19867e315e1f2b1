"""The hosts and system datastores among which previews and forecasts place VMs, on any server."""

from collections import defaultdict
from functools import cached_property
from typing import Self

from oned.model.calls.call import Call
from oned.model.calls.slices import OBJECT, Steps
from oned.model.common import extracts
from oned.model.pools.objects import Kind
from oned.model.tables.entry import Reader
from oned.resources.datastores import Datastore
from oned.resources.hosts.model import Host
from oned.resources.vms.scheduler.offers import Offers

_OF_CPUS = ("ARCH", "HYPERVISOR", "KVM_CPU_MODELS")


class Surroundings:
    """An extract of all ``hosts`` by ID, with the ``offers`` of those that take VMs."""

    def __init__(self) -> None:
        self.hosts: dict[int, Host] = {}
        self.offers = Offers()

    def copy(self) -> Self:
        other = type(self)()
        other.hosts = self.hosts.copy()
        other.offers = self.offers.copy()
        return other

    def put(self, reader: Reader, kind: Kind, oid: int, body: str | None) -> Steps[None]:
        """Parse and store a host or datastore, or drop it if ``body`` is None."""
        if kind is Datastore.KIND:
            self.offers.put_datastore(oid, Datastore.load(reader, oid) if body else None)
        elif body:
            self.hosts[oid] = Host.parse(body)
            self.offers.put_host(oid, self.hosts[oid])
        else:
            del self.hosts[oid]
            self.offers.put_host(oid, None)
        yield OBJECT + len(body or "")

    @cached_property
    def by_cluster(self) -> dict[int, list[Host]]:
        """The hosts of each cluster that has any."""
        members = defaultdict(list)
        for host in self.hosts.values():
            members[host.cluster_id].append(host)
        return dict(members)

    @cached_property
    def distinct_cpus(self) -> list[Host]:
        """One host for each set of those in a cluster that offer the same CPU models.

        The hosts of a set also agree in whether they set their guests' model.
        """
        return list({_cpus(host): host for host in self.hosts.values()}.values())


def _cpus(host: Host) -> tuple[object, ...]:
    """Return what tells a host from the others in ``distinct_cpus``."""
    sets_model = "MODEL" in (host.template.vector("CPU_MODEL") or ())
    return host.cluster_id, sets_model, *map(host.template.get, _OF_CPUS)


def current(call: Call) -> Steps[Surroundings]:
    """Return the hosts and datastores, regardless of the caller's rights. Change none of them."""
    return extracts.of(call).current(Surroundings, Datastore.KIND, Host.KIND)
