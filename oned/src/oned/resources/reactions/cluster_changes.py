"""Propagates the changes of a cluster to its hosts, and those of a host to its VMs.

``Steps`` is a generator that does the work, and yields so that the server can pause.
"""

from oned.model.access.permissions import Right
from oned.model.calls import long_changes
from oned.model.calls.access import needs
from oned.model.calls.call import Call
from oned.model.calls.draft import RENAMED, UPDATED, Draft
from oned.model.calls.registry import Registry, integer
from oned.model.calls.slices import Steps
from oned.model.common import footprint
from oned.resources.clusters import DEFAULT, Cluster
from oned.resources.hosts import Host
from oned.resources.vms.capacity import demand
from oned.resources.vms.lifecycle import Role, store
from oned.resources.vms.model import Vm


def register(registry: Registry) -> None:
    for name, handler, summary in (
        ("addhost", _add_host, "Move a host into a cluster"),
        ("delhost", _delete_host, "Move a host from a cluster to the default one"),
    ):
        registry.write(
            f"one.cluster.{name}",
            long_changes.method(handler),
            *(integer("id"), integer("host_id")),
            rights=("ADMIN CLUSTER", "ADMIN HOST"),
            summary=summary,
        )


@UPDATED.of(Cluster)
def _update_hosts(draft: Draft, cluster: Cluster) -> Steps[None]:
    """Return the steps that apply a cluster's name and reserved capacity to its hosts."""

    def update(host: Host) -> None:
        """Apply the cluster's name and reserved capacity to a host, and store it if it changed."""
        before = host.cluster, dict(host.share)
        host.follow(cluster)
        if (host.cluster, host.share) != before:
            draft.update(host)

    return long_changes.for_each(draft.call, Host, cluster.hosts, update)


def _update_vms(draft: Draft, host: Host) -> Steps[None]:
    """Return the steps that copy a host's name and cluster into the rows of its VMs."""

    def update(vm: Vm) -> None:
        """Copy the host's name and cluster into one VM's rows, and recount its quota usage.

        The rows are its placements on the host, any pending action for the host, and its current
        history record if the VM resides there.
        """
        draft.update(vm)
        with store.editing(draft, vm) as run, demand.recounted(draft, vm, check=False):
            for placement in (each for each in run.placements if each.host_id == host.oid):
                run.revise(placement._replace(hostname=host.name, cluster_id=host.cluster_id))
                if placement.role == Role.HOME:
                    vm.current_history.hostname = host.name
                    vm.current_history.cid = host.cluster_id
            if row := run.orders.get(host.oid):
                run.orders[host.oid] = row._replace(target=row.target._replace(host=host.name))

    return footprint.change_all(draft.call, Vm, host.vms, update)


RENAMED.of(Host)(_update_vms)


def _administered(call: Call, oid: int, host_id: int) -> Host:
    """Load and return a host. Refuse unless the caller has ADMIN on it and on cluster ``oid``."""
    cluster = call.load(Cluster, oid)
    host = call.load(Host, host_id)
    call.authorize(needs(Right.ADMIN, cluster, Cluster.KIND), needs(Right.ADMIN, host, Host.KIND))
    return host


def _add_host(call: Call, oid: int, host_id: int) -> Steps[None]:
    """Handle ``one.cluster.addhost``: move a host into cluster ``oid``, unless it is there."""
    if _administered(call, oid, host_id).cluster_id != oid:
        yield from _move(call, host_id, oid)


def _delete_host(call: Call, oid: int, host_id: int) -> Steps[None]:
    """Handle ``one.cluster.delhost``: move a host that is in cluster ``oid`` to the default one."""
    if _administered(call, oid, host_id).cluster_id == oid != DEFAULT:
        yield from _move(call, host_id, DEFAULT)


def _move(call: Call, host_id: int, cluster_id: int) -> Steps[None]:
    """Move a host to a cluster, update both clusters and the host's VMs, and commit."""
    draft = Draft(call)
    host = draft.edit(Host, host_id)
    cluster = draft.edit(Cluster, cluster_id)
    draft.edit(Cluster, host.cluster_id).hosts.discard(host_id)
    cluster.hosts.add(host_id)
    host.follow(cluster)
    yield from _update_vms(draft, host)
    yield from draft.commit_in_steps()
