"""VM groups: rules that keep VMs on the same host (*affined*) or apart (*anti-affined*).

Each VM of a group has one of its *roles*, to which the rules refer. Begin with ``model``. ``rules``
parses the rules, ``methods`` has the API, and ``vms.affinity`` applies them.
"""

from oned.resources.vmgroups.methods import register

__all__ = ["register"]
