"""After a new history, makes the zone's backups of VMs those that their datastores hold.

opening     holds all backups, and requeues those that were running
stored      reads what a datastore says about one backup
assembly    puts such backups together into chains
comparison  compares those with the zone's images, and stores the differences
rows        the stored differences
reclaiming  takes a difference in

``datastores.unverified`` says which backups are held, and ``controller.backup_survey`` asks.
"""

from oned.resources.backups.chains.opening import begin, give_up
from oned.resources.backups.chains.reclaiming import preview, reclaim, relink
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
]
