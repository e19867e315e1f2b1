"""Attaches and detaches PCI devices, for ``one.vm.attachpci`` and ``one.vm.detachpci``.

The guest is off, so no host is contacted: ``begin`` makes the change, and ends the operation by
returning ``COMMIT``. A VM that has a host also gets a new history record.
"""

from oned.model.calls.call import Call
from oned.model.calls.failures import action_error, referenced
from oned.model.calls.registry import Registry, integer, template
from oned.model.calls.template_argument import TemplateArgument
from oned.model.vm_states import State
from oned.resources.vms.definition.spec import SIZE_MAX
from oned.resources.vms.lifecycle import COMMIT, Kind, Next, Operation, Run
from oned.resources.vms.steps.hotplug import devices, methods
from oned.template import Vector

_OFF = (State.POWEROFF, State.UNDEPLOYED)
_ATTACH, _DETACH = 58, 59
"""The ACTION of the history record."""


class AttachPci(Operation):
    """Add a PCI device to a VM that is off, and book it if the VM has a host."""

    KIND = Kind("pci-attach", begins_in=_OFF)

    given: dict[str, str]

    def begin(self, run: Run) -> Next:
        """Add the device, reserve it on the VM's host if it has one, and return ``COMMIT``."""
        with referenced():
            devices.add_pci(run.draft, run.vm, Vector(self.given))
        run.refit_home()
        run.split_record(_ATTACH)
        return COMMIT


class DetachPci(Operation):
    """Remove a PCI device from a VM that is off."""

    KIND = Kind("pci-detach", begins_in=_OFF)

    pci_id: int

    def begin(self, run: Run) -> Next:
        """Remove the device, free it on the host, and return ``COMMIT``. Refuse an unknown ID."""
        if devices.find(run.vm, "PCI", self.pci_id) is None:
            raise action_error(f"PCI device not found: the VM has no PCI_ID {self.pci_id}")
        devices.remove_pci(run.draft, run.vm, self.pci_id)
        run.refit_home()
        run.split_record(_DETACH)
        return COMMIT


def register(registry: Registry) -> None:
    device = template("template", secret=True, most=SIZE_MAX)
    number = integer("pci_id")
    methods.declare(registry, "one.vm.attachpci", attach, device, "Add a PCI device to a VM")
    methods.declare(registry, "one.vm.detachpci", detach, number, "Remove a PCI device from a VM")


def attach(call: Call, oid: int, given: TemplateArgument) -> int:
    """Add the PCI device in a template to a VM that is off, and return the VM's ID."""
    device = methods.read_device(call, methods.load(call, oid, "PCI"), "PCI", given)
    return methods.start(call, oid, AttachPci(device), _refusal("attach a PCI device to"))


def detach(call: Call, oid: int, pci_id: int) -> int:
    """Remove a PCI device from a VM that is off, and return the VM's ID."""
    vm = methods.load(call, oid, "PCI")
    return methods.start(call, vm.oid, DetachPci(pci_id), _refusal("detach a PCI device from"))


def _refusal(action: str) -> str:
    """Return the start of the error message for an ``action`` on a VM that is not off."""
    return f"The VM must be POWEROFF or UNDEPLOYED. Could not {action}"
