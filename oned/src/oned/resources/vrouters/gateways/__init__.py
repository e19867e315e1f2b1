"""Gateways: virtual routers without VMs, which hosts run in network namespaces.

A gateway's *inside* is the network that it serves, and its *outside* is the public network, if it
has one. Their rows are in ``oned.resources.vm_sets.vrouters.gateway_rows``, because VMs end their
forwards, and in ``oned.resources.hosts.gateway_placements``, because a flush waits for them.

- ``lifecycle``: creates and deletes a gateway, also with its network. Begin here.
- ``subnets``: derives masks, the MTU and the settings of guests, and validates them.
- ``name_servers``: validates DNS.
- ``refusals``: says why an address is not free.
- ``forwards``: the methods that forward ports and addresses.
- ``placing``: chooses hosts, and stores what they confirm.
- ``wanted``: builds what a host is sent.
- ``views``: the XML.
"""
