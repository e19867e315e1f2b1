"""Takes over the VMs and images of an OpenNebula where they are, without disturbing a guest.

layers     turns chains of qcow2 layers into a disk and independent snapshots
links      compares a disk's file with what its order says
pooled     marks RBD images, and takes checkpoints out of Ceph
fetching   copies files from the old front-end
"""
