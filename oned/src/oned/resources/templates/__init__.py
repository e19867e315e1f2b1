"""Templates of VMs and networks, from which tenants instantiate them."""
