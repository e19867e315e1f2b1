"""Virtual routers as they are stored. Their methods are in ``oned.resources.vrouters``.

All VMs of a router get its NICs. A NIC may have a *floating* address, which the router leases and
its VMs share. Begin with ``model``; ``interfaces`` adds and removes NICs. A gateway has no VMs:
``gateway_rows`` has its tables.
"""
