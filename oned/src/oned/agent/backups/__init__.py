"""Backups of VMs, on any storage backend.

A backup is first *captured*: its disks are copied to a *staging* directory on the host. Then it is
stored in a *repository* (restic or rsync). Its random *backup label* is chosen in advance, and its
*backup source* is the repository's name for it.

capture    copies the disks; begin reading here
instant    captures all disks and the firmware state at one instant
tracking   names checkpoints, and opens disks for a backup
firmware   saves and restores the UEFI variables and the TPM
transfer   stores, merges, fetches and deletes backups
restoring  turns a chain into disks or an image
survey     lists a backup datastore
"""
