"""Builds the JSON documents of OneGate, the API for guests, the systems inside VMs.

Each document is an excerpt of what the main API shows to the owner of the guest's VM.
"""

from collections.abc import Iterable
from contextlib import suppress
from typing import Any, cast

from lxml import etree

from oned.api.channels.http_access import Refusal
from oned.api.services import Services
from oned.model.calls.call import Call
from oned.model.calls.failures import Failure
from oned.model.calls.registry import Registry
from oned.model.calls.slices import SLICE
from oned.resources.networks import Network
from oned.resources.vms.methods import views as vms
from oned.resources.vms.model import Vm
from oned.transactions import slicing
from oned.transactions.fair_scheduling import pause

type Json = dict[str, Any]

_OF_NIC = (
    *("IP", "IP6", "IP6_LINK", "IP6_ULA", "IP6_GLOBAL", "NETWORK", "MAC", "NAME", "PARENT"),
    *("EXTERNAL", "EXTERNAL_IP"),
)
_OF_NETWORK = (
    *("NETWORK_ADDRESS", "NETWORK_MASK", "GATEWAY", "GATEWAY6", "DNS", "GUEST_MTU", "METRIC"),
    *("IP6_METRIC", "SEARCH_DOMAIN"),
)


class Views:
    """The documents that the guest of ``source`` may read."""

    def __init__(self, services: Services, registry: Registry, call: Call, source: Vm) -> None:
        """Prepare the views for the guest of the VM ``source``. ``call`` has its owner's rights."""
        self._services = services
        self._registry = registry
        self._call = call
        self._source = source

    def vm(self, oid: int) -> Json:
        """Return a VM's document: its name, ID, state, user template and NICs.

        Raises:
            Refusal: the VM is neither the guest's own nor part of its virtual router.
        """
        if oid != self._source.oid and str(oid) not in self.router()["VMS"]["ID"]:
            raise Refusal(400, f"The virtual router does not contain VM {oid}")
        vm = self._vm(oid)
        vm["USER_TEMPLATE"].pop("SCHED_MESSAGE", None)
        vm["TEMPLATE"] = {
            name: [_only(nic, _OF_NIC) for nic in _listed(vm["TEMPLATE"], name)]
            for name in ("NIC", "NIC_ALIAS")
        }
        return _only(vm, ("NAME", "ID", "STATE", "LCM_STATE", "USER_TEMPLATE", "TEMPLATE"))

    def router(self) -> Json:
        """Return the document of the guest's virtual router. Raise ``Refusal`` if it has none."""
        oid = self._source.spec.get("VROUTER_ID")
        if not oid:
            raise Refusal(400, "This VM belongs to no virtual router, so it can read only itself")
        router = _children(etree.fromstring(self._info(self._call, "vrouter", int(oid))))
        _listed(router["VMS"], "ID")
        _listed(router["TEMPLATE"], "NIC")
        return _only(router, ("NAME", "ID", "VMS", "TEMPLATE"))

    async def network(self, oid: int, *, extended: bool) -> Json:
        """Return a network's document.

        With ``extended``, each lease includes details of its VM, if the guest's owner may see that
        VM.

        Raises:
            Refusal: the guest is not part of a virtual router, or the network is unrelated to that
                router. A router may read its own networks, their parents, and the reservations of
                either.
        """
        router_networks = {int(nic["NETWORK_ID"]) for nic in self.router()["TEMPLATE"]["NIC"]}
        if not any(
            self._with_parent(oid) & self._with_parent(network_id) for network_id in router_networks
        ):
            raise Refusal(400, f"Virtual Network {oid} cannot be retrieved from this router")
        network = await self._network(oid)
        _listed(network["VROUTERS"], "ID")
        for address_range in network["AR_POOL"]["AR"] if extended else ():
            for lease in address_range["LEASES"]["LEASE"]:
                if int(lease.get("VM", -1)) >= 0:
                    with suppress(Failure):  # the owner may not see this VM
                        vm = self._vm(int(lease["VM"]))
                        lease.update(_lease_details(vm, lease["MAC"]))
                    await pause()
        shown = ("ID", "NAME", "USED_LEASES", "VROUTERS", "PARENT_NETWORK_ID", "AR_POOL")
        return _only(network, shown) | {"TEMPLATE": _only(network["TEMPLATE"], _OF_NETWORK)}

    def _with_parent(self, oid: int) -> set[int]:
        """Return the network's ID, together with its parent's if it is a reservation."""
        parent = self._call.view(Network, oid).parent_id
        return {oid} if parent < 0 else {oid, parent}

    def _vm(self, oid: int) -> Json:
        """Return the API's brief view of a VM as a dict. Raise ``Failure`` if it is not visible."""
        return _children(etree.fromstring(vms.brief(self._call, oid)))

    def _info(self, call: Call, noun: str, oid: int) -> str:
        """Run the handler of ``one.<noun>.info`` for an object, and return the XML."""
        method = self._registry.get(f"one.{noun}.info")
        text: str = method.handler(call, *method.bind([oid]))
        return text

    async def _network(self, oid: int) -> Json:
        """Return the result of ``one.vn.info`` as a dict, in which ranges and leases are lists.

        Other calls run in between, since a network may have 65,536 leases.
        """

        async def attempt(call: Call) -> str:
            """Return the network's XML. ``slicing.read`` may call this repeatedly."""
            return self._info(call, "vn", oid)

        text = await slicing.read(self._services, self._call.method, self._call.caller, attempt)
        parser = etree.XMLPullParser(tag="LEASE")
        leases = dict[object, list[Json]]()
        for start in range(0, len(text), SLICE):
            parser.feed(text[start : start + SLICE])
            for _, lease in cast("Iterable[Any]", parser.read_events()):
                if (listed := lease.getparent()).tag == "LEASES":
                    leases.setdefault(listed, []).append(_children(lease))
                    listed.remove(lease)
            await pause()
        root = parser.close()
        network = _children(root)
        ranges = zip(_listed(network["AR_POOL"], "AR"), root.iterfind("AR_POOL/AR"), strict=True)
        for address_range, element in ranges:
            address_range["LEASES"] = {"LEASE": leases.get(element.find("LEASES"), [])}
        return network


def _lease_details(vm: Json, mac: str) -> Json:
    """Return the extra fields of the VM's lease with this MAC, for NAT and load balancing.

    The fields are the NIC's name and, for a NIC alias, its parent and EXTERNAL flag. A VM whose
    context has ``BACKEND=YES`` also adds that flag and its ``ONEGATE_*`` attributes.
    """
    spec = vm["TEMPLATE"]
    nics = {
        interface["NIC_ID"]: interface
        for name in ("NIC", "NIC_ALIAS")
        for interface in _listed(spec, name)
    }
    nic: Json = next((candidate for candidate in nics.values() if candidate.get("MAC") == mac), {})
    details = {"NIC_NAME": nic.get("NAME")}
    if parent := nics.get(nic.get("PARENT_ID")):
        details["PARENT"] = nic.get("PARENT")
        details["PARENT_NETWORK_ID"] = parent.get("NETWORK_ID")
        details["EXTERNAL"] = nic.get("EXTERNAL", "").upper() == "YES"
    if spec.get("CONTEXT", {}).get("BACKEND", "").upper() == "YES":
        details["BACKEND"] = "YES"
        details |= {
            key: value for key, value in vm["USER_TEMPLATE"].items() if key.startswith("ONEGATE_")
        }
    return details


def _children(element: etree._Element, *, in_template: bool = False) -> Json:
    """Convert an element's children into a dict, as OpenNebula's Ruby binding does.

    A repeated element becomes a list. An empty one becomes "" inside a template, and {} elsewhere.
    """
    values_by_name: dict[str, list[Any]] = {}
    for child in element:
        name = str(child.tag)
        inner = _children(child, in_template=in_template or name.endswith("TEMPLATE"))
        values_by_name.setdefault(name, []).append(
            inner or child.text or ("" if in_template else {})
        )
    return {
        name: values if len(values) > 1 else values[0] for name, values in values_by_name.items()
    }


def _listed(parent: Json, name: str) -> list[Any]:
    """Make ``parent[name]`` a list in place, and return it. A missing key becomes an empty list."""
    value = parent.get(name, [])
    parent[name] = values = value if isinstance(value, list) else [value]
    return values


def _only(document: Json, names: Iterable[str]) -> Json:
    """Return a copy of ``document`` with only the keys in ``names``."""
    return {name: document[name] for name in names if name in document}
