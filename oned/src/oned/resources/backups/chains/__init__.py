"""Reconciles the zone's backup images with their datastores, after a restore or rebuild.

The database may then be older than the backup files. So all backups are *held* (not extended,
merged or deleted) until a survey has listed their datastore. Where files and images differ, a
difference is stored, which an administrator reclaims: applies to the images. Read the modules in
this order:

- ``opening``: holds all backups, and requeues those that were running.
- ``stored``: parses a datastore's metadata of one backup.
- ``assembly``: links such backups into chains.
- ``comparison``: compares the chains with the zone's images.
- ``rows``: stores the differences.
- ``reclaiming``: applies a difference.

``datastores.unverified`` records which backups are held, and ``controller.backup_survey`` queries
the datastores.
"""

from oned.resources.backups.chains.opening import begin, give_up
from oned.resources.backups.chains.reclaiming import preview, reclaim, relink, unknown_accounts
from oned.resources.backups.chains.rows import ChainDifference, differences, differing_vms
from oned.resources.datastores.unverified import Awaited, awaited

__all__ = [
    "Awaited",
    "ChainDifference",
    "awaited",
    "begin",
    "differences",
    "differing_vms",
    "give_up",
    "preview",
    "reclaim",
    "relink",
    "unknown_accounts",
]
