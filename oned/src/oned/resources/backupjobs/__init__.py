"""Backup jobs. ``oned.resources.backupjob_methods`` is their API.

model       what is stored
attributes  its template
"""
