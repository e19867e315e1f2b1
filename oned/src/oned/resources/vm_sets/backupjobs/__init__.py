"""Backup jobs: lists of VMs that are backed up with the same settings and schedule.

Begin with ``model``, the stored object; ``attributes`` describes its template. The API is in
``oned.resources.backups.job_methods``.
"""
