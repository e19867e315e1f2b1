"""The attributes that say which CPUs and PCI devices a host may dedicate to VMs."""

import re
from typing import NamedTuple, Self

from oned.agent.protocol.inventory import Device
from oned.template import Template
from oned.template.schema import Fields
from oned.template.types import BadValue, Choice, Integer, ListOf, Pattern, Type, bare


class PciId(Type[str]):
    """The ID of a vendor, device or class, as four hex digits."""

    def parse(self, text: str) -> str:
        """Return a PCI ID as four lowercase hex digits. Raise ``BadValue`` if it is invalid."""
        word = bare(text).lower().removeprefix("0x")
        if not re.fullmatch(r"[0-9a-f]{1,4}", word):
            raise BadValue("up to four hex digits, such as 10de")
        return word.zfill(4)


class _Filter(Type[tuple[str, ...]]):
    """Vendor, device and class. An empty or missing part matches anything."""

    def parse(self, text: str) -> tuple[str, ...]:
        """Split ``vendor:device:class`` into PCI IDs, with "" for a wildcard, or raise
        ``BadValue``.
        """
        try:
            return tuple(
                "" if part in ("", "*") else PciId().parse(part) for part in text.split(":", 2)
            )
        except BadValue:
            raise BadValue("vendor:device:class in hex, such as 10de:*:0302") from None

    def format(self, value: tuple[str, ...]) -> str:
        return ":".join(part or "*" for part in value)


class _CpuRange(Type[range]):
    def parse(self, text: str) -> range:
        """Parse a CPU number, or an inclusive range such as 0-3. Raise ``BadValue`` otherwise."""
        match = re.fullmatch(r"([0-9]{1,4})(?:-([0-9]{1,4}))?", text)
        if not match or not (cpus := range(int(match[1]), int(match[2] or match[1]) + 1)):
            raise BadValue("a CPU number or a range, such as 0-3")
        return cpus

    def format(self, value: range) -> str:
        return f"{value[0]}-{value[-1]}"


SHORT_ADDRESS = Pattern(r"[0-9a-f]{2}:[01][0-9a-f]\.[0-7]", "an address like 81:00.1", lower=True)
VMS_THREAD = Integer(0, 64)
_POLICY = Choice("NONE", "PINNED")
_CPUS = ListOf(_CpuRange())
_FILTERS = ListOf(_Filter(), most=64)
_ADDRESSES = ListOf(SHORT_ADDRESS)

FIELDS: Fields = {
    "PIN_POLICY": _POLICY,
    "ISOLCPUS": _CPUS,
    "VMS_THREAD": VMS_THREAD,
    "PCI_FILTER": _FILTERS,
    "PCI_SHORT_ADDRESS": _ADDRESSES,
}


class Settings(NamedTuple):
    """A host's ISOLCPUS, VMS_THREAD, PCI_FILTER and PCI_SHORT_ADDRESS, parsed."""

    isolated: tuple[range, ...] = ()
    vms_per_thread: int = 1
    filters: tuple[tuple[str, ...], ...] = ()
    addresses: tuple[str, ...] = ()

    @classmethod
    def read(cls, host: Template, cluster: Template) -> Self:
        """Read each setting from the host's template, or else from its cluster's.

        If either PCI list is invalid, both are dropped, so that no device is allowed.
        """
        texts = {name: host.get(name) or cluster.get(name) for name in FIELDS}
        if not any(texts.values()):
            return cls()
        lists = (("PCI_FILTER", _FILTERS), ("PCI_SHORT_ADDRESS", _ADDRESSES))
        if any(bare(texts[name]) and kind.read(texts[name], None) is None for name, kind in lists):
            texts |= {name: "" for name, _ in lists}  # the other list alone would allow too much
        return cls(
            _CPUS.read(texts["ISOLCPUS"], ()),
            VMS_THREAD.read(texts["VMS_THREAD"], 1) or 1,
            _FILTERS.read(texts["PCI_FILTER"], ()),
            _ADDRESSES.read(texts["PCI_SHORT_ADDRESS"], ()),
        )

    def is_isolated(self, cpu: int) -> bool:
        """Return True if ISOLCPUS lists this CPU."""
        return any(cpu in cpus for cpus in self.isolated)

    def allows(self, device: Device) -> bool:
        """Return True if a PCI device matches PCI_FILTER and PCI_SHORT_ADDRESS, as far as they are
        set.

        If neither is set, no device is allowed.
        """
        if self.addresses and short_address(device["address"]) not in self.addresses:
            return False
        if not self.filters:
            return bool(self.addresses)
        return any(has_ids(device, each) for each in self.filters)


def short_address(address: str) -> str:
    """Return a PCI address without its domain: 81:00.1 for 0000:81:00.1."""
    return address.partition(":")[2]


def has_ids(device: Device, wanted: tuple[str, ...]) -> bool:
    """Return True if a device has the ``wanted`` vendor, device and class. "" matches any."""
    return all(pci_id in ("", own) for pci_id, own in zip(wanted, device["ids"], strict=False))


def is_for_pinned_vms(host: Template, cluster: Template) -> bool:
    """Return True if the PIN_POLICY of the host, or else of its cluster, is PINNED."""
    return _POLICY.read(host.get("PIN_POLICY") or cluster.get("PIN_POLICY"), "") == "PINNED"
