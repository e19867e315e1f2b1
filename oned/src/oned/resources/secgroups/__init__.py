"""Security groups: firewall rules that ``oned.resources.vms.network.security`` puts on NICs.

Each host loads one rule set with all its ports (filtered NICs) and their groups. A group's *rule
generation* is a digest of its rules, by which a host confirms the version that it has.

- ``model``: a group, and the rows that record its VMs and hosts. Begin here.
- ``methods``: ``one.secgroup.*``.
- ``default``: restricts the open ``default`` of an upgraded or imported zone.
- ``of_networks``: checks the groups that a network names.
- ``rules``: parses RULE attributes.
- ``compiled``: groups and networks in the form that hosts get.
- ``peers``: finds the VMs that ALLOW_OWN_GROUP lets in.
- ``shares``: divides the size limit of a host's rule set among its users.
- ``enforcement``: builds a host's rule set, and records what the host has confirmed.
- ``vm_rules``: renders the rules for a VM's XML.
"""

from oned.resources.secgroups import default, of_networks  # noqa: F401
from oned.resources.secgroups.methods import register

__all__ = ["register"]
