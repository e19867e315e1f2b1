"""The views of a network's gateway, and of the forwards that lead to a VM."""

from collections.abc import Hashable

from lxml import etree

from oned.console.names import Names
from oned.console.viewer import Viewer, parse
from oned.console.views.base import Json, View, numbers, texts
from oned.model.access.permissions import Right
from oned.model.calls import access, wording
from oned.model.calls.call import Call
from oned.resources.hosts.gateway_placements import PLACEMENTS
from oned.resources.networks.model import Network
from oned.resources.vm_sets.vrouters.gateway_rows import FORWARDS, GATEWAYS
from oned.resources.vm_sets.vrouters.model import VirtualRouter
from oned.resources.vms.model import Vm
from oned.resources.vms.network import nics
from oned.resources.vrouters.gateways import lifecycle, views

_ROUTERS = VirtualRouter.KIND.table


def _may(call: Call, right: Right, router: VirtualRouter) -> bool:
    """Return True if the user has this right on a router, whether or not it is locked."""
    return call.may(access.needs(right, router, VirtualRouter.KIND, lock=False))


def of_network(call: Call, oid: int) -> VirtualRouter | None:
    """Return a network's gateway, or None. This checks no rights."""
    rows = GATEWAYS.find(call.reader, network_id=oid)
    return call.peek(VirtualRouter, rows[0].oid) if rows else None


def _forward_row(forward: etree._Element) -> Json:
    """Return the row for a forward's XML."""
    return (
        numbers(forward, id="ID", vm="VM_ID")
        | texts(forward, protocol="PROTOCOL", address="PUBLIC_IP", ports="PUBLIC_PORT")
        | texts(forward, target="IP", target_port="PORT")
    )


def _details(viewer: Viewer, oid: int) -> Json:
    """Return a gateway's state, addresses and forwards, and for administrators its hosts."""
    router = viewer.document("one.vrouter.info", oid)
    forwards = [*map(_forward_row, router.iterfind("GATEWAY/FORWARDS/FORWARD"))]
    shown = texts(router, name="NAME", state="GATEWAY/STATE", address="TEMPLATE/NIC[1]/VROUTER_IP")
    shown |= texts(router, public_address="TEMPLATE/NIC[2]/VROUTER_IP")
    shown |= numbers(router, id="ID", public="TEMPLATE/NIC[2]/NETWORK_ID")
    names = Names(viewer)
    names.add(forwards, vm="vm")
    names.add([shown], public="vnet")
    hosts = [
        numbers(host, id="ID")
        | texts(host, name="NAME", role="ROLE")
        | {"reason": (reason := host.findtext("REASON")) and wording.sentence(reason)}
        for host in router.iterfind("GATEWAY/HOSTS/HOST")
    ]
    return shown | {"forwards": forwards, "hosts": hosts if viewer.caller.is_admin else None}


class GatewayView(View):
    """The gateway of the network ``query.id``."""

    def stamp(self) -> Hashable:
        """Return a value that changes with any router, its hosts or its forwards."""
        return self.viewer.versions(_ROUTERS, PLACEMENTS.name, FORWARDS.name)

    async def read(self) -> Json:
        """Return whether the gateway ``exists``, and its details if the user may see it."""
        call = self.viewer.call()
        call.load_authorized(Network, self.query.id, Right.USE, lock=False)
        router = of_network(call, self.query.id)
        if router is None or not _may(call, Right.USE, router):
            return {"exists": router is not None}
        rights = {"exists": True, "may_manage": _may(call, Right.MANAGE, router)}
        return _details(self.viewer, router.oid) | rights


class VmForwardsView(View):
    """The forwards to the VM ``query.id``."""

    def stamp(self) -> Hashable:
        """Return a value that changes with the VM, and with any router or forward."""
        own = self.shared.journal.of(Vm.KIND.table, self.query.id)
        return own, self.viewer.versions(_ROUTERS, FORWARDS.name)

    async def read(self) -> Json:
        """Return the forwards as ``rows``, and the ``gateways`` on which the user can add one.

        A user who may manage the VM can end any of them, and so sees them all.
        """
        call = self.viewer.call()
        vm = call.load_authorized(Vm, self.query.id, Right.USE, lock=False)
        manages_vm = call.may(access.needs(Right.MANAGE, vm, Vm.KIND, lock=False))
        rows = []
        for forward in FORWARDS.find(call.reader, vm=vm.oid):
            router = call.view(VirtualRouter, forward.router_id)
            if manages_vm or _may(call, Right.USE, router):
                may_remove = manages_vm or _may(call, Right.MANAGE, router)
                row = _forward_row(parse(views.forward(forward)))
                rows.append(row | {"router": router.oid, "may_remove": may_remove})
        gateways = {}
        for nic in nics.with_aliases(vm) if manages_vm and vm.lifecycle_state.exists else ():
            found = of_network(
                call, int(nic.get("PARENT_NETWORK_ID") or nic.get("NETWORK_ID") or -1)
            )
            if found and _may(call, Right.MANAGE, found) and lifecycle.sides(found)[1]:
                gateways[found.oid] = {"id": found.oid, "name": found.name}
        return {"rows": rows, "gateways": [*gateways.values()]}
