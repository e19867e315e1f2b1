"""Virtual machines."""

from oned.methods.registry import Registry
from oned.resources.vms.model import Vm

__all__ = ["Vm", "register"]


def register(registry: Registry) -> None:
    """Declare the methods of VMs."""
