"""Backups of VMs on a host. ``oned.agent.actions.backups`` names the actions.

protocol   their orders; ``repository`` describes a datastore
capture    copies a VM's disks, or their changes, into a staging directory
tracking   the checkpoints from which changes are tracked
transfer   stores that directory in a repository, and merges and deletes backups
restoring  turns a chain of backups into a disk or an image
"""
