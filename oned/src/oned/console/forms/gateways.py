"""Console forms for private networks, their gateways, and forwards to VMs."""

from collections.abc import Iterator
from functools import cached_property
from ipaddress import IPv4Network, ip_network

from lxml import etree

from oned.console.forms import subnets
from oned.console.forms.base import ApiCall, Form
from oned.console.forms.common import name_field
from oned.console.forms.fields import Field, Option, PartialOptions, Refused, options_of
from oned.console.names import Names
from oned.console.viewer import Viewer, parse
from oned.console.views.gateways import of_network
from oned.model.access.permissions import Right
from oned.model.calls.failures import action_error
from oned.model.common.verbs import APPEND
from oned.resources.networks.attributes import GATEWAY_TO, NO_OUTSIDE
from oned.resources.networks.model import Network
from oned.resources.networks.views import page_of_leases
from oned.resources.vm_sets.vrouters.gateway_rows import WHOLE
from oned.resources.vrouters.gateways import forwards, lifecycle
from oned.template import Template, Vector, types
from oned.transactions.slicing import finish

_ABSENT = Option("absent", "No gateway", "VMs need cloud-init for their addresses")
_AS_TEMPLATE = Option("template", "As in the template")
_PROTOCOLS = [Option("TCP", "TCP"), Option("UDP", "UDP"), Option(WHOLE, "A whole public address")]
_START = subnets.Start()
_LEASES_LISTED = 500


def _outsides(viewer: Viewer, *own: int) -> list[Option]:
    """Return the choices for GATEWAY_TO, without the networks ``own``.

    Networks with a router come first, then the gateway without an outside, and then the others.
    """

    def way_out(network: etree._Element) -> str:
        """Name the network's router; "" if it has none."""
        router = network.findtext("TEMPLATE/GATEWAY") or network.findtext("AR_POOL/AR/GATEWAY")
        return f"out through {router}" if router else ""

    options = options_of(viewer, "one.vnpool.info", without={"ID": own}, detail=way_out)
    options.insert(0, Option(NO_OUTSIDE, "No public network", "only DHCP and DNS"))
    options.sort(key=lambda it: (not it.detail, it.value == NO_OUTSIDE))
    return options


def _outside_field(options: list[Option], current: str = "") -> Field:
    hint = "The gateway gives VMs addresses and names, and leases one address of this network."
    return Field(
        GATEWAY_TO, "Gateway to", default=current, hint=hint, is_required=True, options=options
    )


class _WithGateway(Form):
    """Base of the forms that can create a gateway."""

    def reworded(self, warning: str) -> str:
        """Use the console's words for what a gateway's networks lack."""
        warning = warning.replace("has no PHYDEV,", "has no uplink,")
        return warning.replace("has no GATEWAY,", "has no router,")


class NewPrivateNetwork(_WithGateway):
    NAME = "vn-instantiate"
    TITLE = "Add private network"
    EDITS = False

    def fields(self) -> Iterator[Field]:
        """Ask for the name, template and public network, and a subnet if the template has none."""
        yield name_field()
        templates = options_of(self.viewer, "one.vntemplatepool.info")
        field = Field(
            "TEMPLATE",
            "Template",
            types.Integer(),
            is_required=True,
            options=templates,
            supplies=("id",),
        )
        yield field
        if not (oid := field.read(self.typed.get(field.name, "")) or field.read(field.preset)):
            raise Refused(field.name, "Choose a template")
        template = self.viewer.document("one.vntemplate.info", int(oid))
        if template.find("TEMPLATE/AR") is None:
            hint = "Other users' private networks may have the same."
            yield Field(
                "IP", "Subnet", _START, "10.0.0.0/24", hint, is_required=True, supplies=("AR",)
            )
        outsides = _outsides(self.viewer)
        outsides.append(_ABSENT)
        if template.findtext(f"TEMPLATE/{GATEWAY_TO}"):
            outsides.insert(0, _AS_TEMPLATE)
        yield _outside_field(outsides)

    def call(self) -> ApiCall:
        """Build the call that creates the network, and its gateway with it."""
        extra = Template()
        if (outside := self.values[GATEWAY_TO]) == _ABSENT.value:
            if _AS_TEMPLATE in (self.asked[GATEWAY_TO].options or ()):
                extra.set(GATEWAY_TO, "")
        elif outside != _AS_TEMPLATE.value:
            extra.set(GATEWAY_TO, outside)
        if text := self.values.get("IP"):
            start, length = _START.parse(text)
            subnet = None if length is None else ip_network((start, length), strict=False)
            if not isinstance(subnet, IPv4Network):
                raise Refused("IP", "Subnet must be like 10.0.0.0/24")
            span = subnets.Span.within(subnet, start, None, 0)
            span.check("IP", "IP")
            extra.set("NETWORK_ADDRESS", str(subnet.network_address))
            extra.set("NETWORK_MASK", str(subnet.netmask))
            extra.add("AR", Vector({"TYPE": "IP4", "IP": str(span.first), "SIZE": str(span.size)}))
        oid = self.number("TEMPLATE")
        return ApiCall("one.vntemplate.instantiate", oid, self.values["NAME"], extra.to_text())


class SetGateway(_WithGateway):
    """Gives the network ``id`` a gateway, or its gateway another public network."""

    NAME = "vn-gateway"
    TITLE = "Set gateway"

    @cached_property
    def _current(self) -> str:
        """The GATEWAY_TO that describes the present gateway, or "" if there is none."""
        call = self.viewer.call()
        call.load_authorized(Network, self.id, Right.MANAGE, lock=False)
        if (router := of_network(call, self.id)) is None:
            return ""
        outside = lifecycle.sides(router)[1]
        return outside["NETWORK_ID"] if outside else NO_OUTSIDE

    def fields(self) -> Iterator[Field]:
        """Ask for the public network."""
        current = self._current
        options = _outsides(self.viewer, self.id)
        if current and current not in {it.value for it in options}:
            options.append(Option(current, "Its present network"))
        yield _outside_field(options, current)

    def warning(self) -> str:
        """Return a warning if the gateway would lose its public address."""
        if self._current in {"", NO_OUTSIDE, self.values[GATEWAY_TO]}:
            return ""
        return "The gateway gives up its public addresses, and all its forwards end."

    def call(self) -> ApiCall:
        if not self.values[GATEWAY_TO]:  # An empty value would delete the gateway.
            raise Refused(GATEWAY_TO, "Choose a network")
        return ApiCall("one.vn.update", self.id, self.template(GATEWAY_TO).to_text(), APPEND)


class DeleteGateway(Form):
    NAME = "vrouter-delete-gateway"
    TITLE = "Delete gateway"
    WARNING = "Its VMs lose DHCP, DNS and their way out. Its public addresses and forwards end."

    def call(self) -> ApiCall:
        _inside(self)
        return ApiCall("one.vrouter.delete", self.id)


def _inside(form: Form) -> int:
    """Return the network that the gateway ``form.id`` serves. Refuse any other router."""
    router = form.viewer.document("one.vrouter.info", form.id)
    if not (oid := router.findtext("GATEWAY/NETWORK_ID")):
        raise action_error("This router is no gateway")
    return int(oid)


class AddForward(Form):
    """Adds a forward to the gateway ``id``. It leads to the VM ``item``, or to a chosen one."""

    NAME = "vrouter-forward"
    TITLE = "Add forward"
    EDITS = False

    async def load(self) -> None:
        """Find the VMs to choose from: ``item``, or those with a lease behind the gateway."""
        inside = _inside(self)
        ids = [self.item]
        total = 0
        if self.item < 0:
            call = self.viewer.call()
            network = call.load_authorized(Network, inside, Right.USE, lock=False)
            text, total = await finish(page_of_leases(call, network, 0, _LEASES_LISTED))
            ids = [int(it.text or -1) for it in parse(text).iterfind("AR_POOL/AR/LEASES/LEASE/VM")]
        labels = Names(self.viewer).labels("vm", ids)
        options = [Option(str(oid), label) for oid, label in labels.items()]
        options.sort(key=lambda it: it.label.casefold())
        self._vms = PartialOptions(options) if total > _LEASES_LISTED else options

    def fields(self) -> Iterator[Field]:
        """Ask for the VM and the protocol, and then for ports or a public address."""
        yield Field("VM_ID", "VM", is_required=True, options=self._vms, supplies=("NIC_ID",))
        yield Field("PROTOCOL", "Forward", is_required=True, options=_PROTOCOLS)
        if self.typed.get("PROTOCOL") == WHOLE:
            yield Field("PUBLIC_IP", "Public address", types.IP4, hint="Empty: the next free one.")
            return
        hint = "Such as 8080, or 8000:8080 for a range."
        yield Field("PUBLIC_PORT", "Public port", forwards.PORTS, hint=hint, is_required=True)
        yield Field("PORT", "Port of the VM", forwards.PORT, hint="Empty: the same.")

    def reworded(self, warning: str) -> str:
        """Replace the command that opens a port with the console's steps."""
        if forwards.TO_OPEN not in warning:
            return warning
        return (
            "The VM's security groups drop this port. Add a security group that allows it, and"
            " attach that with “Add group” under the VM's Hardware. If it replaces default, add"
            " default again, which lets in SSH and your other VMs"
        )

    def call(self) -> ApiCall:
        return ApiCall("one.vrouter.addforward", self.id, self.template(*self.asked).to_text())


class RemoveForward(Form):
    """Removes the forward ``item`` of the gateway ``id``."""

    NAME = "vrouter-unforward"
    TITLE = "Remove forward"
    WARNING = "The VM can no longer be reached this way. A whole address is given up."

    def call(self) -> ApiCall:
        return ApiCall("one.vrouter.delforward", self.id, self.item)
