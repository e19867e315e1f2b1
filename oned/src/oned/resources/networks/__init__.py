"""Virtual networks: a bridge on the hosts, and the addresses that VMs lease.

A lease is an address in use, identified by its *address index* in the range. Its *lease holder* is
a VM, a virtual router, a manual *hold*, or a reservation: a network whose addresses are leased from
a parent. A *network link* is the set of attributes by which hosts connect a NIC: driver, bridge,
VLAN and so on.

- ``model``, ``methods``, ``attributes``, ``views``: the object, its API and its XML. Begin here.
- ``ranges``, ``stored_ranges``, ``ipv6``: address ranges, and their arithmetic.
- ``addresses``, ``definitions``, ``reservations``: the methods that change and reserve ranges.
- ``leases``, ``gateways``: choose free addresses.
- ``lease_rows``, ``shared_leases``, ``holders``, ``router_ports``: store who uses a network.
- ``links``, ``drivers``, ``vlan_ids``, ``filtering``, ``bandwidth``: validate and complete links.
- ``guest_settings``: what guests are told, such as their name servers and MTU.
- ``spoofing``, ``trunks``: the defaults that hold a guest to its addresses and its VLAN.
- ``tenancy``, ``overlaps``, ``bridges``: keep tenants out of each other's networks and addresses.
- ``updates``: tracks which VMs lack a network's latest settings.
- ``lease_holders``: finds what has leases in a network.
- ``first_links``: records an imported network's settings before its first update.

A *range cursor* is the index at which the search for a free address begins.
"""

from oned.resources.networks.methods import RESOURCE, register
from oned.resources.networks.model import Network

__all__ = ["RESOURCE", "Network", "register"]
