"""Backups of VMs.

A backup has two parts. The operation ``backup`` copies the disks to a staging directory on their
host. An order of the backup's image then moves that copy to the datastore, so the VM is free again.
``vms.methods.backup_queue`` starts that operation.

Each full backup is an image of type BACKUP. Incremental backups are added to that image, and form
its chain. Begin with ``rows``, and then read ``images`` and ``transfer``.

settings     BACKUP_CONFIG, and the disks that it selects
locks        lets backups pass the locks of VMs and jobs
retention    decides what KEEP_LAST keeps
rows         a row for each backup that waits or runs
queue_order  chooses the waiting backup that starts next
moves        updates the VMs that join or leave a backup job
images       reserves and releases the image and quota of a backup
contents     what a backup holds, and whether those are still the VM's disks
pauses       warns that a capture will pause the guest
encryption   the keys for a backup's TPM state and console password
firmware_state  what backups and restores do with UEFI variables and the TPM
transfer     handles the image's orders: store, merge, delete
blueprint    turns a VM into a template, for ``one.image.restore`` and ``one.vm.save``
"""
