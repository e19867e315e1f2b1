"""Compares the physical CPUs, or *processors*, of two hosts for a guest that keeps its memory.

Under KVM a guest sees its host's vendor, whatever its CPU model, and its kernel has chosen code for
that vendor. With ``host-passthrough`` it also sees the physical model. libvirt compares neither.
Whatever a host does not report passes.
"""

from typing import NamedTuple

from oned.resources.hosts.model import Host
from oned.resources.vms.machine import cpus


class Processor(NamedTuple):
    """What a guest has seen of a physical CPU. An empty field matches anything.

    Attributes:
        model: libvirt's name for it, which may change with libvirt's version.
        signature: its family, model number and stepping.
    """

    vendor: str = ""
    model: str = ""
    signature: str = ""

    @classmethod
    def of(cls, host: Host | None, *, is_passed_through: bool = True) -> Processor:
        """Return what a guest sees of a host's CPU: nothing if it is emulated."""
        if host is None or host.vm_mad == cpus.EMULATOR:
            return cls()
        names = ("CPU_VENDOR", "KVM_CPU_MODEL", "CPU_SIGNATURE")
        return cls(*map(host.template.get, names if is_passed_through else names[:1]))

    @classmethod
    def parse(cls, text: str) -> Processor:
        """Read the result of ``format``."""
        return cls(*text.split(",", 2))

    def format(self) -> str:
        """Return a text such as "AMD" or "Intel,Skylake-Server-IBRS,6-85-4"."""
        return ",".join(self).rstrip(",")

    def refusal(self, host: Host) -> str:
        """Return why a guest that has seen this CPU cannot continue on a host, or ""."""
        if not any(self):
            return ""
        other = Processor.of(host)
        if self.vendor and other.vendor and self.vendor != other.vendor:
            return f"No {self.vendor} CPU, on which the guest has booted"
        pairs = (self.model, other.model), (self.signature, other.signature)
        matches = [ours == theirs for ours, theirs in pairs if ours and theirs]
        if matches and not any(matches):
            name = self.model or self.signature
            return f"No physical CPU model {name}, which host-passthrough has given the guest"
        return ""
