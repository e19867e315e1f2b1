"""The methods that back up and restore VMs, and those of backup jobs.

A VM's own part is in ``oned.resources.vms.backups``.
"""
