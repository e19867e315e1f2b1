"""A VM's disks, their volumes in a system datastore, and its other files."""
