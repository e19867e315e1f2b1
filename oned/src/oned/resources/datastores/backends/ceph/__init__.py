"""Volumes as RBD images in a Ceph pool."""
