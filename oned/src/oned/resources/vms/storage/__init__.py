"""A VM's disks, their volumes in a system datastore, and its other files.

A disk is a DISK attribute, and its *volume* is the file or block device with its data. Begin with
``disks``, and then read ``volumes``.

disks             completes DISK attributes, and acquires their images
volumes           how each disk is created in a system datastore, and the space that it takes
moves             which other system datastores a VM can move to
new_images        the images that are created together with a VM
file_images       kernels, initrds and context files
initial_tpm       decides which new VM gets the TPM of a restored backup
initial_variables the UEFI variables that a VM gets from its boot image
stored_files      the files of stopped and undeployed VMs
blocklist         whether storage can cut a failed host off from a VM's disks
forgotten_guests  protects images from guests whose VM was deleted only in the database
"""
