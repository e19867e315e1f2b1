"""VM groups: roles, and rules for the hosts of their VMs, which ``vms.affinity`` applies."""

from oned.resources.vmgroups.methods import register

__all__ = ["register"]
