"""A new VM's capacity, firmware and devices, other than disks and NICs.

``domain`` relies on these checks: what libvirt would refuse on a host is refused at creation.
"""

from __future__ import annotations

import re
from base64 import urlsafe_b64encode
from collections.abc import Callable
from decimal import ROUND_UP, Decimal
from hashlib import sha256
from ipaddress import ip_address
from math import prod
from uuid import UUID

from oned.methods import checks
from oned.methods.failures import internal, later
from oned.resources.vms.model import Vm
from oned.template import Template, Vector

CPUS_MAX = 4096
TOPOLOGY = ("SOCKETS", "CORES", "THREADS")
LATER = {
    "OS": ("KERNEL", "KERNEL_DS", "INITRD", "INITRD_DS", "BOOTLOADER", "UUID"),
    "FEATURES": ("HYPERV", "IOTHREADS", "GIC", "RAS"),
    "CPU_MODEL": ("FEATURES",),
    "TOPOLOGY": ("HUGEPAGE_SIZE", "MEMORY_ACCESS"),
    "VIDEO": ("IOMMU", "ATS", "RESOLUTION"),
    "RAW": ("DATA",),
}

_WORD = r"\w[\w.-]{0,63}"
_PASSWORD_LENGTHS = {"vnc": 8, "spice": 59}


def resolve(vm: Vm, fresh: str) -> None:
    """Move the attributes to ``vm.spec``; ``fresh`` is the call's random text."""
    _capacity(vm.template, vm.spec)
    uuid, password = (sha256(f"{use} {vm.oid} {fresh}".encode()).digest() for use in ("id", "key"))
    sections: dict[str, Callable[[dict[str, str]], None]] = {
        "OS": lambda values: _os(values, UUID(bytes=uuid[:16], version=4)),
        "FEATURES": _features,
        "CPU_MODEL": lambda values: checks.match(values, "MODEL", _WORD, "a CPU model of libvirt"),
        "TOPOLOGY": lambda values: _topology(values, vcpus(vm)),
        "GRAPHICS": lambda values: _graphics(values, urlsafe_b64encode(password).decode()),
        "VIDEO": _video,
        "RAW": dict.clear,
    }
    for name, check in sections.items():
        vectors = vm.template.vectors(name)
        if len(vectors) > 1 and name != "GRAPHICS":
            raise internal(f"Only one {name} attribute can be defined.")
        values = checks.given(vm.template.vector(name))
        with checks.within(name):
            checks.refuse_later(values, *LATER.get(name, ()))
            check(values)
        vm.template.remove(name)
        if values:
            vm.spec.set(name, Vector(values))
    for vector in take(vm, "INPUT", most=4):
        with checks.within("INPUT"):
            checks.choose(vector, "TYPE", "mouse", "tablet", "keyboard")
            checks.choose(vector, "BUS", "usb", "ps2", "virtio")
        vm.spec.add("INPUT", Vector(vector))


def take(vm: Vm, name: str, *, most: int) -> list[dict[str, str]]:
    """Remove the vectors of a name from the user's template; those that say something."""
    if vm.template.get(name):
        raise internal(f"{name} must be a vector: {name} = [ KEY = value, ... ]")
    found = [values for vector in vm.template.vectors(name) if (values := checks.given(vector))]
    if len(found) > most:
        raise internal(f"Too many {name} attributes: a VM has {most} at most")
    vm.template.remove(name)
    return found


def section(vm: Vm, name: str) -> Vector:
    """A vector of a resolved VM; empty when it has none."""
    return vm.spec.vector(name) or Vector()


def vcpus(vm: Vm) -> int:
    return int(vm.spec.get("VCPU", "1"))


def is_q35(vm: Vm) -> bool:
    """Whether the machine has SATA instead of IDE."""
    return "q35" in section(vm, "OS").get("MACHINE", "")


def check_queues(values: checks.Values, key: str) -> None:
    checks.match(values, key, r"auto|[0-9]{1,2}", "auto or a number below 100")


def _decimal(given: Template, key: str, *, may_be_zero: bool = False) -> Decimal:
    text = given.get(key).strip()
    is_number = re.fullmatch(r"[0-9]{1,9}(\.[0-9]{0,20})?|\.[0-9]{1,20}", text)
    if not is_number or not (may_be_zero or Decimal(text)):
        raise internal(f"{key} attribute must be a positive float or integer value.")
    return Decimal(text)


def _capacity(given: Template, spec: Template) -> None:
    spec.set("MEMORY", str(checks.integer(given, "MEMORY")))
    # Hosts and quotas count hundredths: less would be free.
    cpu = _decimal(given, "CPU").quantize(Decimal("0.01"), ROUND_UP)
    if cpu > CPUS_MAX:
        raise internal(f"CPU must be between 0.01 and {CPUS_MAX}")
    spec.set("CPU", f"{cpu.normalize():f}")
    if given.get("VCPU"):
        spec.set("VCPU", str(checks.integer(given, "VCPU", most=CPUS_MAX)))
    costs = ("CPU_COST", "MEMORY_COST", "DISK_COST")
    for key in filter(given.get, costs):
        spec.set(key, f"{_decimal(given, key, may_be_zero=True):f}")
    for key in ("MEMORY", "CPU", "VCPU", *costs):
        given.remove(key)


def _os(values: dict[str, str], uuid: UUID) -> None:
    checks.refuse_later(values, FIRMWARE="BIOS")
    if values.get("ARCH", "x86_64") not in {"x86_64", "i686"}:
        raise later("ARCH other than x86_64 and i686")
    checks.match(values, "MACHINE", _WORD, "a machine type of QEMU, such as pc or q35")
    checks.choose(values, "SD_DISK_BUS", "scsi", "sata")
    values["UUID"] = str(uuid)


def _features(values: dict[str, str]) -> None:
    for key in values.keys() & {"ACPI", "APIC", "PAE", "LOCALTIME", "GUEST_AGENT", "HYPERV"}:
        values[key] = "YES" if checks.is_yes(values, key) else "NO"
    check_queues(values, "VIRTIO_SCSI_QUEUES")
    check_queues(values, "VIRTIO_BLK_QUEUES")


def _topology(values: dict[str, str], count: int) -> None:
    checks.refuse_later(values, PIN_POLICY="NONE", NODE_AFFINITY="-1")
    if values.keys().isdisjoint(TOPOLOGY):
        return
    numbers = {key: checks.integer(values, key) if key in values else 1 for key in TOPOLOGY}
    if prod(numbers.values()) != count:
        raise internal("Total threads per core and socket needs to match VCPU")
    values.update({key: str(number) for key, number in numbers.items()})


def _graphics(values: dict[str, str], random_password: str) -> None:
    kind = values.get("TYPE", "none").lower()
    if kind == "none":
        values.clear()
        return
    if kind not in _PASSWORD_LENGTHS:
        raise later("TYPE other than VNC and SPICE")
    if "PORT" in values:
        with checks.within("Wrong PORT number in GRAPHICS attribute"):
            values["PORT"] = str(checks.integer(values, "PORT", 5900, 65535))
    try:
        # A zone (fe80::1%text) is free text, which would reach QEMU's command line.
        ip_address(values.get("LISTEN", "::").replace("%", " "))
    except ValueError:
        raise internal("LISTEN must be an IP address") from None
    checks.match(values, "KEYMAP", r"[a-z][a-z-]{1,15}", "a keyboard layout, such as en-us")
    if checks.is_yes(values, "RANDOM_PASSWD"):
        values.setdefault("PASSWD", random_password)
    if "PASSWD" in values:
        cut = values["PASSWD"].encode()[: _PASSWORD_LENGTHS[kind]]
        values["PASSWD"] = cut.decode(errors="ignore")


def _video(values: dict[str, str]) -> None:
    checks.choose(values, "TYPE", "auto", "none", "vga", "cirrus", "virtio")
    if "VRAM" in values:  # memory of the host that no quota counts
        values["VRAM"] = str(checks.integer(values, "VRAM", 1024, 256 * 1024))
