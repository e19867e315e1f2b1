"""The API of virtual routers: sets of VMs with common NICs, and optional floating addresses.

Begin with ``methods``. ``gateways`` has the routers without VMs, which hosts run themselves.
Their stored form is in ``oned.resources.vm_sets``.
"""
