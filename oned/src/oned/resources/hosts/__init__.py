"""Hosts: the machines that run VMs.

Each host's agent sends a periodic report of its capacity, load and domains. A *host share* is a
host's capacity and the part that VMs have booked.

- ``model``, ``methods``: the stored object and its API. Begin here.
- ``reports``: updates a host from its report.
- ``maintenance``: the stored state of a host that is being emptied, or was.
- ``outlines``: reads a few fields of a host cheaply.
- ``inventory``, ``inventory_xml``: NUMA nodes and PCI devices.
- ``ssh_keys``: the host keys that the zone trusts.
- ``fences``, ``findings``, ``records``: the state of fencing, check results, and other rows.
"""

from oned.resources.hosts.methods import RESOURCE, register
from oned.resources.hosts.model import Host

__all__ = ["RESOURCE", "Host", "register"]
