"""Virtual machines.

model        what is stored
allocation   a new VM; ``spec`` resolves its template into disks, NICs and context
attributes   the type of each attribute; ``written`` shows values as the client spelt them
transitions  applies the table in ``lifecycle``; ``holdings`` books quotas and capacity with it
work         what orders tell hosts; ``domain`` is the XML for libvirt
scheduler    where a pending VM goes; ``deployment`` puts it there
monitoring   what the reports of hosts lead to
actions      the methods that change a VM; ``views`` are those that read
"""

from oned.model.calls.registry import Registry
from oned.resources.vms import actions, views


def register(registry: Registry) -> None:
    """Declare the methods of VMs."""
    actions.register(registry)
    views.register(registry)
