"""Backups of VMs, on any storage backend: copying disks, storing the copies, and restoring them."""
