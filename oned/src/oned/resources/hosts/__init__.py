"""Hosts: the machines that run VMs."""

from oned.resources.hosts.methods import RESOURCE, register
from oned.resources.hosts.model import Host

__all__ = ["RESOURCE", "Host", "register"]
