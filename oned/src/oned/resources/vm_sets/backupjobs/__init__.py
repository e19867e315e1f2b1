"""Backup jobs. ``oned.resources.backups.job_methods`` is their API.

model       what is stored
attributes  its template
"""
