"""The views of one host, and of one network with its leases."""

from __future__ import annotations

from collections.abc import Hashable

from oned.console.viewer import parse
from oned.console.views import summaries
from oned.console.views.base import Json, View, numbers, texts
from oned.model.access.permissions import Right
from oned.model.calls import access
from oned.resources.hosts.model import Host
from oned.resources.networks.model import Network
from oned.resources.networks.views import page_of_leases
from oned.transactions.slicing import finish

_REPORTED = ("WARNING", "FENCE_ERROR", "ZOMBIES", "ORPHANS", "HYPERVISOR", "ARCH", "MODELNAME")


class HostView(View):
    def stamp(self) -> Hashable:
        return self.shared.journal.of(Host.KIND.table, self.query.id)

    async def read(self) -> Json:
        host, call = self.viewer.document("one.host.info", self.query.id), self.viewer.call()
        needed = access.needs(Right.ADMIN, call.load(Host, self.query.id), Host.KIND)
        return (
            summaries.host_row(host)
            | texts(host, **{name.lower(): f"TEMPLATE/{name}" for name in _REPORTED})
            | {"may_manage": not access.refusal(call.caller, needed, call.rules)}
        )


class NetworkView(View):
    """What ``one.vn.info`` shows to the user, without rendering the leases of other pages."""

    def stamp(self) -> Hashable:
        changed = self.shared.journal.of(Network.KIND.table, self.query.id)
        return changed, self.viewer.versions("leases", "shared_leases")

    async def read(self) -> Json:
        query, call = self.query, self.viewer.call()
        found = call.load_authorized(Network, query.id, Right.USE, lock=False)
        text, total = await finish(page_of_leases(call, found, query.offset, query.limit))
        network = parse(text)
        return summaries.network_row(network) | {
            **texts(network, gateway="TEMPLATE/GATEWAY", dns="TEMPLATE/DNS"),
            "ranges": [
                numbers(each, id="AR_ID", used="USED_LEASES")
                | texts(each, type="TYPE")
                | {
                    "size": float(each.findtext("SIZE") or 0),
                    "first": summaries.address(each) or each.findtext("MAC"),
                }
                for each in network.iterfind("AR_POOL/AR")
            ],
            "total": total,
            "rows": [
                texts(lease, mac="MAC")
                | numbers(lease, vm="VM", network="VNET", router="VROUTER")
                | {"address": summaries.address(lease)}
                for lease in network.iterfind("AR_POOL/AR/LEASES/LEASE")
            ],
        }
