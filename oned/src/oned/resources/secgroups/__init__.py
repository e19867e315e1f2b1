"""Security groups. ``oned.resources.vms.network.security`` puts them on NICs.

model        a group, and the rows that say who uses and enforces it
rules        reads RULE attributes
compiled     groups and networks in the form that hosts get
shares       divides a host's budget among its users
enforcement  the rule set that a host should have, and what it has confirmed
vm_rules     the rules as a VM shows them
methods      ``one.secgroup.*``
"""

from oned.resources.secgroups.methods import register

__all__ = ["register"]
