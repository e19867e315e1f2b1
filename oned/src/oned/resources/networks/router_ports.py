"""Records which virtual routers, and which of their VMs, are connected to a network."""

from typing import NamedTuple

from oned.model.calls.call import Call
from oned.model.tables.table import Table

ROUTER = -1


class Port(NamedTuple):
    """A router's NIC in a network, on one VM.

    The row with ``vm == ROUTER`` stands for the router itself, and is deleted when the NIC is
    detached.
    """

    network_id: int
    router_id: int
    nic_id: int
    vm: int


PORTS = Table("vrouter_ports", Port, key=4, shared=False)


def routers(call: Call, network_id: int) -> set[int]:
    """Return the IDs of the virtual routers with a NIC in the network."""
    ports = PORTS.find(call.reader, network_id=network_id)
    return {port.router_id for port in ports if port.vm == ROUTER}


def vms(call: Call, network_id: int) -> set[int]:
    """Return the IDs of the router VMs in the network, even those without their own lease."""
    return {port.vm for port in PORTS.find(call.reader, network_id=network_id)} - {ROUTER}
