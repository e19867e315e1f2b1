"""Volumes as files in the directory of their VM, on a host or on a shared file system."""
