"""Fences hosts that have failed. ``oned.resources.vms.ha`` then restarts their VMs.

silence   when a host that does not answer may be fenced
phases    from the decision to fence a host to its return; ``jobs`` has the orders to other hosts
headroom  whether a cluster has the capacity to lose a host
methods   the API
"""

from oned.resources.reactions.fencing.methods import register

__all__ = ["register"]
