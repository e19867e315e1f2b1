"""Backup jobs. ``oned.resources.backupjob_methods`` is their API.

model       what is stored
attributes  its template
members     its VMs, and their way through the queue of ``oned.resources.vms.backups``
schedules   its scheduled actions
"""
