"""Backups of VMs.

A backup has two parts. The operation ``backup`` copies the disks to a staging directory on their
host. An order of the backup's image then moves that copy to the datastore, so the VM is free again.
``vms.methods.backup_queue`` starts that operation.

settings     BACKUP_CONFIG, and the disks that it selects
rows         a row for each backup that waits or runs
queue_order  the order of those that wait
moves        VMs that join or leave a job
images       reserves the image or increment, and gives it back
contents     what a backup holds, and whether those are still the VM's disks
transfer     follows the image's orders: store, merge, delete
blueprint    turns a VM into a template, for ``one.image.restore`` and ``one.vm.save``
"""
