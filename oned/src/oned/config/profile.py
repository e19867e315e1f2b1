"""Names the file of a recovery key that lies on a machine."""

RECOVERY_KEY = "recovery.key"
"""The name of a demo's recovery key. Release 0.7 also left one beside oned.conf, for root only.

It never gets into a backup or to another server.
"""
