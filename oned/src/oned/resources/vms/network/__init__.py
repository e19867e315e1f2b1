"""A VM's NICs: their leases, their links to bridges, and their security groups."""
