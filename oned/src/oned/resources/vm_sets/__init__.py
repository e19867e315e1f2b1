"""The stored form of backup jobs and virtual routers, which a VM updates when it changes.

Their methods need VMs, and are in ``oned.resources.backups`` and ``oned.resources.vrouters``.
"""
