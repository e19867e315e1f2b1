"""Virtual data centers (VDCs), which give groups access to infrastructure.

*VDC members* are clusters, hosts, datastores and networks. Each of a VDC's groups gets ACL rules
for each member. Begin with ``model``; ``methods`` has the API, and ``grants`` maintains the rules.
"""

from oned.resources.accounts.vdcs.methods import register

__all__ = ["register"]
