"""Converts the files of OpenNebula's VMs and images in place, without disturbing a guest.

This is called *adoption*. A *layer* is one file in the qcow2 backing chain that holds OpenNebula's
snapshots.

layers      turns a chain into a disk and independent snapshots; begin reading here
fetching    copies files from OpenNebula's front-end
links       checks and renews the links to images
write_lock  allows one large write at a time
"""
