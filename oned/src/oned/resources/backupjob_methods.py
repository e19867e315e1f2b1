"""``one.backupjob.*``."""

from oned.resources.backupjobs.model import BackupJob
from oned.resources.vms.backups.rows import BACKUPS

__all__ = ["BACKUPS", "BackupJob"]
