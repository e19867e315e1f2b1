"""Decides whether a caller may open a tunnel to a VM, and where it leads."""

from typing import NamedTuple

from oned.model import activation
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error
from oned.model.common.checks import is_yes
from oned.model.tables.orders import Target
from oned.model.vm_states import ACTIVE
from oned.resources.hosts.model import DRIVERS
from oned.resources.networks import ranges
from oned.resources.networks.lease_rows import LeaseEditor
from oned.resources.networks.model import Network
from oned.resources.vms import lifecycle
from oned.resources.vms.lifecycle import work
from oned.resources.vms.machine import consoles, hardware
from oned.resources.vms.model import Vm
from oned.template import Vector


class Wanted(NamedTuple):
    """A client's request. ``service`` is vnc, serial, or tcp with a ``port``."""

    vm: int
    service: str
    port: int = 0
    nic_id: int | None = None


class Destination(NamedTuple):
    """A host, and the request for its ``oned.agent.streams.tunnel``."""

    target: Target
    request: dict[str, object]


def resolve(call: Call, wanted: Wanted) -> Destination:
    """Return the host to connect to for a tunnel, and the request to send to its agent.

    Raises ``Failure`` if the caller lacks the right, the zone may not contact hosts, or the VM is
    not ACTIVE on a host. A VNC tunnel also needs a VNC console, and a TCP tunnel a leased IPv4
    address.
    """
    vm = call.load_authorized(Vm, wanted.vm, lifecycle.right(call, "console"))
    activation.require_active(call.reader)
    if vm.state != ACTIVE or not vm.lifecycle_state.is_on_host:
        raise action_error(f"VM {vm.oid} is not running: its state is {vm.lifecycle_state.name}")
    request: dict[str, object] = {
        "service": wanted.service,
        "uuid": hardware.section(vm, "OS")["UUID"],
    }
    if (
        wanted.service == "vnc"
        and hardware.section(vm, "GRAPHICS").get("TYPE", "").lower() != "vnc"
    ):
        raise action_error(f"VM {vm.oid} has no GRAPHICS with TYPE = VNC")
    if wanted.service == "vnc" and consoles.has_only_generated(vm):
        request["skips_password"] = True  # It guards only the port on the network.
    if wanted.service == "tcp":
        nic = _choose_nic(vm, wanted.nic_id)
        if not _is_leased(call, vm, nic):
            raise action_error(f"VM {vm.oid} has no lease of the address {nic['IP']}")
        request |= {"nic": work.nic(nic), "ip": nic["IP"], "port": wanted.port}
    record = vm.current_history
    return Destination(Target(DRIVERS[record.vm_mad], record.hostname), request)


def _choose_nic(vm: Vm, nic_id: int | None) -> Vector:
    """Return the NIC ``nic_id``, or by default the first with SSH = YES, or else the first.

    Only NICs with an IPv4 address count. Raises ``Failure`` if there is none.
    """
    nics = [
        nic
        for nic in vm.spec.vectors("NIC")
        if "IP" in nic and nic_id in (None, int(nic["NIC_ID"]))
    ]
    if not nics:
        which = "NIC" if nic_id is None else f"NIC {nic_id}"
        raise action_error(f"VM {vm.oid} has no {which} with an IPv4 address")
    return next((nic for nic in nics if is_yes(nic, "SSH")), nics[0])


def _is_leased(call: Call, vm: Vm, nic: Vector) -> bool:
    """Return True if the NIC's network has leased its MAC and IP address to this VM."""
    network = Network.load(call.reader, int(nic["NETWORK_ID"]))
    return network is not None and any(
        LeaseEditor(Draft(call), network.oid, address_range).holder(index) == vm.oid
        and address_range.address(index).get("IP") == nic["IP"]
        for address_range, index in ranges.matching(network.ranges, {"MAC": nic["MAC"]})
    )
