"""A zone together with the hypervisors of ``lab.hostlab``."""
