"""Declares and validates the template attributes that several resources share.

For example, a host inherits attributes from its cluster. Begin with ``host_settings``.

- ``host_settings``: reserved capacity, and the schema of a cluster's template
- ``ha_settings``: fencing of hosts, and the restart of their VMs
- ``dedication_settings``: the CPUs and PCI devices that a host may give to a single VM
- ``cluster_plans``: a cluster's ONE_DRS settings, and its plan of live migrations
- ``backup_settings``: the BACKUP_CONFIG of VMs and backup jobs
- ``vm_settings``: attributes of VMs for which hosts, clusters and zones give defaults
"""
