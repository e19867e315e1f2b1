"""The hosts' part of a VM's migration.

The *migration handover* is the point from which the VM belongs to the target. A domain arrives
paused. It may run on its target only after the source has durably recorded the handover, and on its
source only without that record. So no failure lets it run on both.

source       sends a running domain to another host; begin reading here
target       receives a VM, and then activates or discards it
mirrors      moves a running domain's disks to another datastore
handover     the record of the handover
convergence  decides when to abort a migration
"""
