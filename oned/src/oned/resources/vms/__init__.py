"""Virtual machines: how they are defined, placed on hosts, changed and removed.

The code here does no I/O. It reads rows through a ``Call``, collects its changes in a ``Draft``,
which is stored as one transaction, and refuses a request by raising ``Failure``.

Terms:

- A VM's *spec* is its TEMPLATE, as the server resolved it. ``Vm.template`` is its USER_TEMPLATE.
- A *legacy VM* has no OS/HARDWARE_VERSION. It keeps its CPU model and PCI slots, gets no defaults
  for its hardware, and cannot be resized while it runs.
- A *layout* maps device names, such as ``disk0``, to their bus addresses.
- A VM's *short form* is the excerpt that ``one.vmpool.info`` lists, and its *spellings* record how
  a client wrote the values that are stored in canonical form.
- A *log event* is an EVENT element in a VM's log, which marks a stage of an operation.

Begin with ``model``, and then read ``lifecycle`` and one module of ``operations``.
Each entry below imports only those above it.

model              a VM as it is stored
batches            bounds a decision that changes several VMs
origin             the template and the other input from which a VM is created
callers            the users in whose name the leader acts
attributes         the type of each attribute of a VM's template
history            history records, accounting rows, the log and ERROR
machine            architecture, CPU, firmware and their defaults
storage            disks, their volumes, and the VM's other files
bus_addresses      the addresses at which the guest sees its devices
capacity           what a VM takes from its host and its quotas
network            NICs, with their leases and security groups
contextualization  CONTEXT: the variables and files that the guest gets
domain             the VM as libvirt's XML
software           checks that a host has the VM's emulator, firmware, devices and CPU
lifecycle          the engine that runs operations, with their placements and orders
guest              a running guest: its host's reports, commands in it, and tunnels to it
backups            the settings, rows and images of backups
schedules          scheduled actions as they are stored
records            the sealed copy of a VM's rows that lies beside its disks
definition         turns a template into a VM, and applies later changes
steps              code that several operations share
adoption           completes a VM that was imported from OpenNebula
affinity           applies the rules of a VM group to hosts
ha                 restarts the VMs of a host that has failed
operations         one module for each kind of operation
scheduler          chooses hosts, datastores and networks
dependencies       what VMs use, and so keep from being deleted
methods            the API, and what the leader starts through it: due actions and backups
"""

from importlib import import_module
from pkgutil import walk_packages

from oned.model.calls.registry import Registry

_MODULES = [import_module(module.name) for module in walk_packages(__path__, f"{__name__}.")]


def register(registry: Registry) -> None:
    """Call the ``register`` of every module below this folder that has one."""
    for module in _MODULES:
        if "register" in vars(module):
            module.register(registry)
