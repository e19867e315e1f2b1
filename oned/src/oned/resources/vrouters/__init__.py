"""The methods of virtual routers. Their stored form is in ``oned.resources.vm_sets``."""
