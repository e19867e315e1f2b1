"""Backups of VMs.

A backup has two parts. The operation ``backup`` copies the disks to a staging directory on their
host. An order of the backup's image then moves that copy to the datastore, so the VM is free again.

settings  BACKUP_CONFIG, and the disks that it selects
rows      a row for each backup that waits or runs
turns     the order of those that wait
moves     VMs that join or leave a job
images    reserves the image or increment, and gives it back
contents  what a backup holds, and whether those are still the VM's disks
storing   follows the image's orders: store, merge, delete
blueprint the VM template that ``one.image.restore`` creates
"""
