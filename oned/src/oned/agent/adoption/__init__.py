"""Takes over the VMs and images of an OpenNebula where they are, without disturbing a guest.

layers     turns chains of qcow2 layers into a disk and independent snapshots
pooled     marks RBD images
fetching   copies files from the old front-end
"""
