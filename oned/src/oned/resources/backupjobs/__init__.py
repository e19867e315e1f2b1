"""Backup jobs. ``oned.resources.backupjob_methods`` is their API.

model       a job, and its scheduled actions
attributes  its template
members     its VMs, and their way through the queue of ``oned.resources.vms.backups``
"""
