"""The web console's views (JSON documents) of one host, and of one network with its leases."""

from oned.console import messages
from oned.console.names import Names
from oned.console.viewer import parse
from oned.console.views import summaries
from oned.console.views.base import Json, numbers, texts
from oned.console.views.objects import ObjectView, sharing
from oned.model.access.permissions import Right
from oned.model.calls import wording
from oned.model.calls.failures import wrong_parameter
from oned.resources.hosts.maintenance import MOVERS
from oned.resources.hosts.model import Host
from oned.resources.networks import filtering
from oned.resources.networks.model import Network
from oned.resources.networks.views import page_of_leases, sorted_leases
from oned.resources.vms.methods import maintenance_methods
from oned.resources.vms.scheduler.emptying import STUCK, Standing
from oned.template import types
from oned.transactions.slicing import finish

_REPORTED = ("WARNING", "FENCE_ERROR", "ZOMBIES", "ORPHANS", "HYPERVISOR", "ARCH", "MODELNAME")
_MOVERS = 50
_GATEWAY = "TEMPLATE/GATEWAY[text()] | TEMPLATE/GATEWAY_SETTINGS/GATEWAY"
_MASK = "TEMPLATE/NETWORK_MASK[text()] | TEMPLATE/GATEWAY_SETTINGS/NETWORK_MASK"


class HostView(ObjectView):
    KIND = Host.KIND
    RIGHT = Right.ADMIN
    JOINED = (MOVERS.name,)

    async def details(self) -> Json:
        """Return the host's summary, warnings, zombie and orphan VMs, hardware and fence agent.

        ``movers`` has the progress of its maintenance: the first VMs, those that are stuck first.
        """
        host = self.viewer.document("one.host.info", self.query.id)
        reported = {name.lower(): f"TEMPLATE/{name}" for name in _REPORTED}
        report = parse(
            await finish(maintenance_methods.describe(self.query.id, self.viewer.call()))
        )
        movers = [
            numbers(vm, id="ID")
            | texts(vm, name="NAME", standing="STANDING")
            | {"text": wording.sentence(messages.plain(vm.findtext("TEXT", "")))}
            for vm in report.iterfind("VM")
        ]
        movers.sort(key=lambda vm: (vm["standing"] not in STUCK, vm["standing"] != Standing.BUSY))
        return (
            summaries.host_row(host)
            | texts(host, fence_agent="TEMPLATE/FENCE_AGENT", **reported)
            | {"movers": numbers(report, moved="MOVED", total="TOTAL") | {"rows": movers[:_MOVERS]}}
        )


class NetworkView(ObjectView):
    """A network as ``one.vn.info`` shows it to the user, but with only one page of its leases."""

    KIND = Network.KIND
    JOINED = ("leases", "shared_leases")
    SHOWS_USE = True

    async def details(self) -> Json:
        """Return the network's summary, settings and ranges, and one page of its leases.

        Raises ``Failure`` if the user may not use it, or the sort order is unknown.
        """
        query = self.query
        call = self.viewer.call()
        stored = call.load_authorized(Network, query.id, Right.USE, lock=False)
        if query.sort.removeprefix("-") not in {"", "address", "mac", "holder"}:
            raise wrong_parameter(f'This list cannot be sorted by "{query.sort}"')
        limit = 0 if query.sort else query.limit
        text, total = await finish(page_of_leases(call, stored, query.offset, limit))
        network = parse(text)
        leases = network.findall("AR_POOL/AR/LEASES/LEASE")
        if query.sort:
            wanted = slice(query.offset, query.offset + query.limit)
            text = await finish(sorted_leases(call, stored, query.sort, wanted))
            leases = list(parse(f"<LEASES>{text}</LEASES>"))
        rows = [
            texts(lease, mac="MAC")
            | numbers(lease, vm="VM", network="VNET", router="VROUTER")
            | {"address": summaries.address(lease), "addresses": summaries.addresses(lease)}
            for lease in leases
        ]
        Names(self.viewer).add(rows, vm="vm", network="vnet", router="vrouter")
        return summaries.network_row(network) | {
            **sharing(network),
            "is_filtered": filtering.is_filtered(summaries.driver(network)),
            "security_groups": self._groups(network.findtext("TEMPLATE/SECURITY_GROUPS") or ""),
            **texts(network, gateway=_GATEWAY, dns="TEMPLATE/DNS", uplink="PHYDEV"),
            **texts(network, gateway6="TEMPLATE/GATEWAY6", mask=_MASK),
            "ranges": [
                numbers(address_range, id="AR_ID", used="USED_LEASES")
                | texts(address_range, type="TYPE")
                | {
                    "size": float(address_range.findtext("SIZE") or 0),
                    "addresses": summaries.addresses(address_range),
                    "first": summaries.address(address_range) or address_range.findtext("MAC"),
                }
                for address_range in network.iterfind("AR_POOL/AR")
            ],
            "total": total,
            "rows": rows,
        }

    def _groups(self, named: str) -> list[Json]:
        """Return the ID and name of each security group in a comma-separated list of IDs.

        The name is None if the user may not see the group.
        """
        ids = types.ListOf(types.Integer()).read(named, ())
        labels = Names(self.viewer).labels("secgroup", ids)
        return [{"id": oid, "name": labels.get(oid)} for oid in ids]
