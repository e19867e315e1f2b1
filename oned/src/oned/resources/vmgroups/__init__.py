"""VM groups: roles, and rules for the hosts of their VMs. ``vms.affinity`` applies the rules."""

from oned.resources.vmgroups.methods import register

__all__ = ["register"]
