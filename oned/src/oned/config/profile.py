"""What the packages and the operator agree on about backups: see docs/development/contracts.md."""

BACKUP_HOUR = 2
"""The hour of the day in which the nightly backup starts."""

BACKUPS_KEPT = 7

RECOVERY_KEY = "recovery.key"
"""The name of a demo's recovery key. Release 0.7 also left one beside oned.conf, for root only.

It never gets into a backup or to another server.
"""
