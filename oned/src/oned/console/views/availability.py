"""Console views that say which VMs would restart if their host failed, and why others would not.

A host's forecast has the outlooks of its running VMs. Both depend on hosts, clusters and other
users' VMs, so only administrators get them in full.
"""

from collections.abc import Hashable

from oned.console import messages
from oned.console.search import parse_id
from oned.console.views.base import Json, Paced
from oned.model.access.permissions import Right
from oned.model.calls import wording
from oned.model.calls.failures import Code, Failure
from oned.resources.clusters import Cluster
from oned.resources.reactions.fencing.forecast import Cause, Group, Outlook
from oned.resources.reactions.fencing.forecasts import Forecast, for_caller
from oned.resources.vms.ha import policy
from oned.resources.vms.model import Vm
from oned.resources.vms.scheduler.offers import stored_ids
from oned.transactions.slicing import finish

POLICIES = {
    policy.NONE: "Wait for the host",
    policy.RESTART: "Restart on another host",
    policy.RECREATE: "Restart, or recreate if its disks are local",
}
"""The label of each HA_POLICY."""
INHERITED = "The cluster's default"


def _is_local(outlook: Outlook) -> bool:
    """Return True if local files keep the VM from restarting with its data."""
    return outlook.is_recreated or Cause.STORAGE in outlook.obstacles


def _describe(outlook: Outlook) -> Json:
    """Return an outlook's group, policy and reasons as pages show them."""
    return {
        "group": outlook.group,
        "policy": POLICIES.get(outlook.policy, INHERITED),
        "is_recreated": outlook.is_recreated,
        "is_local": _is_local(outlook),
        "reasons": [
            {"cause": cause, "text": wording.sentence(messages.plain(reason))}
            for cause, reason in outlook.obstacles.items()
        ],
    }


class VmAvailabilityView(Paced):
    """What happens to the VM ``query.id`` if its host fails."""

    SECONDS = 10

    def changes(self) -> Hashable:
        """Return a value that changes with the zone's VMs, hosts and settings."""
        return self.viewer.services.forecasts.version

    def stamp(self) -> Hashable:
        """Return a value that changes at once with the VM, and periodically with the zone."""
        return super().stamp(), self.shared.journal.of(Vm.KIND.table, self.query.id)

    async def read(self) -> Json:
        """Return the VM's ``policy``, and the ``reasons`` against a restart.

        Only an administrator or the owner gets the outlook of a running VM, which has a ``group``.
        Otherwise the answer follows from the VM and its policy. ``is_local`` says that local files
        keep it from restarting with its data.
        """
        call = self.viewer.call()
        vm = call.load_authorized(Vm, self.query.id, Right.USE, lock=False)
        outlook, is_complete = await finish(for_caller(call, vm))
        return _describe(outlook) | {
            "group": outlook.group if is_complete else None,
            "is_inherited": bool(outlook.policy) and not policy.own(vm),
            "is_local": _is_local(outlook) and not vm.read_only,
        }


class AvailabilityCountsView(Paced):
    """How many of the running VMs of the zone, or of the host ``query.host``, would restart."""

    SECONDS = 10

    def changes(self) -> Hashable:
        """Return a value that changes with the zone's VMs, hosts and settings."""
        return self.viewer.services.forecasts.version

    def stamp(self) -> Hashable:
        """Return a value that changes periodically with the zone, and at once with the host."""
        return super().stamp(), self.shared.journal.of("host_pool", self.query.host)

    async def read(self) -> Json:
        """Return the ``counts`` of the VMs by group."""
        forecasts = await self._forecasts()
        counts = {name: sum(forecast.counts[name] for forecast in forecasts) for name in Group}
        return {"counts": counts}

    async def _forecasts(self) -> list[Forecast]:
        """Return the queried hosts' forecasts. Raise ``Failure`` unless an administrator asks."""
        if not self.viewer.caller.is_admin:
            raise Failure(Code.AUTHORIZATION, "Only administrators may see this page")
        wanted = self.query.host
        forecasts = self.viewer.services.forecasts
        return await finish(
            forecasts.of_hosts(self.viewer.call(), lambda host: wanted in (-1, host.oid))
        )


class AvailabilityView(AvailabilityCountsView):
    """The running VMs with their outlooks, those that would not restart first."""

    SECONDS = 2

    async def read(self) -> Json:
        """Return a page of the VMs that match the query, and the clusters' default policies.

        ``is_outdated`` says that some outlooks do not reflect the zone's latest changes yet.
        """
        query = self.query
        version = self.viewer.services.forecasts.version
        forecasts = await self._forecasts()
        search = query.search.strip().lower()
        wanted_id = parse_id(search)
        groups: dict[str, list[tuple[int, Forecast]]] = {name: [] for name in Group}
        for forecast in forecasts:
            takes_all = search in forecast.host.name.lower()
            for oid, outlook in forecast.outlooks.items():
                if takes_all or search in outlook.name.lower() or oid == wanted_id:
                    groups[outlook.group].append((oid, forecast))
        matching = [vm for name in Group if query.group in ("", name) for vm in groups[name]]
        if wanted_id is not None:
            matching.sort(key=lambda vm: vm[0] != wanted_id)
        return {
            "counts": {name: len(vms) for name, vms in groups.items()},
            "total": len(matching),
            "rows": [_row(*vm) for vm in matching[query.offset : query.offset + query.limit]],
            "clusters": self._clusters(),
            "is_outdated": any(forecast.version != version for forecast in forecasts),
        }

    def _clusters(self) -> list[Json]:
        """Return the ID, name and default policy of each cluster that has hosts."""
        call = self.viewer.call()
        clusters = (call.view(Cluster, oid) for oid in stored_ids(call, Cluster.KIND))
        return [
            {
                "id": cluster.oid,
                "name": cluster.name,
                "policy": POLICIES[policy.of_cluster(call, cluster.oid)],
            }
            for cluster in clusters
            if cluster.hosts
        ]


def _row(oid: int, forecast: Forecast) -> Json:
    """Return the list's row for the VM ``oid`` of a forecast."""
    outlook = forecast.outlooks[oid]
    where = {"host": forecast.host.name, "host_id": forecast.host.oid}
    return {"id": oid, "name": outlook.name} | where | _describe(outlook)
