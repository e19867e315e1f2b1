"""Virtual machines.

model        what is stored
allocation   a new VM; ``spec`` resolves its template into disks, NICs and context
attributes   the type of each attribute; ``written`` shows values as the client spelt them
defaults     from host, cluster and zone; ``hardware`` and ``firmware`` give the resulting machine
operations   one module for each kind; ``steps`` has shared parts, and ``lifecycle`` runs them
migration    what live and cold migrations share; ``migration_methods`` starts them
failover     restarts VMs after their host was fenced or has rebooted
hotplug      shared by attach and detach; ``addresses`` and ``device_xml`` serve boot too
dedicated    pinned CPUs, huge pages and PCI devices, which placements book
security     the security groups and filters of NICs; ``security_methods`` attaches and shows them
holdings     quota usage; ``transitions`` writes history and log
work         what orders tell hosts; ``domain`` is the XML for libvirt
scheduler    where a pending VM goes; ``deployment`` puts it there
membership   its VM group, which ``group_methods`` changes; ``affinity`` applies the rules
schedules    scheduled actions; ``guest_commands`` follows ``exec``; ``tunnels`` admits consoles
backups      their settings, queue and images
monitoring   what the reports of hosts lead to
actions      the methods that change a VM; ``views`` and ``progress`` are those that read
"""

from importlib import import_module
from pkgutil import walk_packages

from oned.model.calls.registry import Registry

_MODULES = [import_module(each.name) for each in walk_packages(__path__, f"{__name__}.")]


def register(registry: Registry) -> None:
    """Call the ``register`` of every module below this folder that has one."""
    for module in _MODULES:
        if "register" in vars(module):
            module.register(registry)
