"""The API of virtual routers: sets of VMs with common NICs, and optional floating addresses.

All of it is in ``methods``. Their stored form is in ``oned.resources.vm_sets``.
"""
