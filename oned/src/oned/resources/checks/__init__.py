"""Checks a host against what the zone will ask of it. ``oned.controller.checker`` asks the hosts.

needs       what a network or a datastore needs on a host
plans       what to check on each host, and with which peers
comparison  the findings that take two machines: clock, shared storage, migration and fencing
methods     the API
"""

from oned.resources.checks.methods import register

__all__ = ["register"]
