"""Activation of a zone that was imported from OpenNebula. ``oned.model.activation`` has its phases.

survey         checks that the old daemon is stopped and that the hosts match the database
vm_files       its checks of each VM's disks
old_settings   its checks of settings, which the import's dry run makes too
batches        writes the orders that adopt images and VMs
methods        ``one.zone.activate``, which also reports progress and repeats failed adoptions
"""

from oned.resources.zone.activation.methods import register

__all__ = ["register"]
