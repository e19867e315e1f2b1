"""Virtual networks: a bridge on the hosts, and the addresses that VMs lease."""

from oned.resources.networks.methods import RESOURCE, register
from oned.resources.networks.model import Network

__all__ = ["RESOURCE", "Network", "register"]
