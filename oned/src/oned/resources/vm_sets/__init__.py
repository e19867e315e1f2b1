"""The stored form of two objects that list VMs, and that a VM updates when it changes.

``backupjobs`` back up a list of VMs, and ``vrouters`` give their VMs common NICs. Begin with either
one's ``model``. Their methods depend on VMs, so they are in ``oned.resources.backups`` and
``oned.resources.vrouters``.
"""
