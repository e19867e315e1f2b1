"""Virtual data centers (VDCs), which give groups access to infrastructure.

A VDC's *members* are clusters, hosts, datastores and networks. Each of its groups gets ACL rules
for each member. Begin with ``model``; ``methods`` has the API, and ``grants`` maintains the rules.
"""

from oned.resources.accounts.vdcs.methods import register

__all__ = ["register"]
