"""Checks that a host is set up for its cluster. ``oned.controller.checker`` queries the hosts.

A *check finding* is a message about a misconfiguration. *Host peers* are the few other hosts of its
cluster with which a host is compared. Begin with ``plans``.

- ``needs``: what a network or a datastore requires on a host.
- ``guests``: the features of VMs that a host lacks, and the domains that it must accept.
- ``plans``: what to check on each host, and with which peers.
- ``comparison``: the findings that involve two machines: clock, storage, migration and fencing.
- ``methods``: the API.
"""

from oned.resources.checks.methods import register

__all__ = ["register"]
