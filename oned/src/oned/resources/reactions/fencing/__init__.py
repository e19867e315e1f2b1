"""Fences hosts that have failed. ``oned.resources.vms.ha`` then restarts their VMs.

To fence a host is to power it off, or to put it on the storage's blocklist, so that its VMs can
safely start elsewhere. Another host of the cluster, the *executor*, does that. A *silent host* is
one that does not answer. Begin with ``phases``.

- ``silence`` decides when a silent host may be fenced
- ``phases`` takes a host from that decision until it is back in service
- ``jobs`` orders executors to act, and records their results
- ``forecast`` predicts which VMs would restart if their host failed, and ``forecasts`` keeps that
- ``methods`` has the API
"""

from oned.resources.reactions.fencing.methods import register

__all__ = ["register"]
