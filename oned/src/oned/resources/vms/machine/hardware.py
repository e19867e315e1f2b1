"""Resolves and reads a VM's capacity, firmware and devices, other than disks and NICs.

*Pinned defaults* are the defaults of host, cluster and zone that were copied into the VM at its
first deployment.

``domain`` relies on these checks and on the types in ``attributes``: settings that libvirt would
refuse on every host are refused at creation.
"""

from base64 import urlsafe_b64encode
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import lru_cache
from hashlib import sha256
from math import prod
from typing import NamedTuple
from urllib.parse import parse_qsl, urlencode
from uuid import UUID

from oned.model.calls.failures import internal_error
from oned.model.common import checks
from oned.model.tables import at_rest
from oned.resources.settings.vm_settings import fields
from oned.resources.settings.vm_settings.defaults import PINNED
from oned.resources.vms import attributes
from oned.resources.vms.model import Vm, cached_by_spec
from oned.template import Template, Vector
from oned.template.schema import misspelling_hint, near_miss
from oned.template.types import BadValue

VNC_PASSWORD_BYTES = 8
"""The VNC protocol uses no more: clients ignore the rest, and libvirt refuses it."""

PASSWORD_BYTES = {"VNC": VNC_PASSWORD_BYTES, "SPICE": 59}

GENERATED_PASSWORD = "GENERATED_PASSWD"  # noqa: S105  # a name
KNOWN = "KNOWN_TO_FORMER_OWNER"
CONSOLE_ITEMS = (GENERATED_PASSWORD, KNOWN)
"""The items of GRAPHICS that only the server sets: see ``consoles``."""

_SECRET = ("PASSWD", "RANDOM_PASSWD", GENERATED_PASSWORD)

_VERSION = "HARDWARE_VERSION"
"""The item of OS that legacy VMs lack: see ``is_legacy``.

The default CPU model cannot be stored as CPU_MODEL/MODEL: Terraform would plan to remove it.
"""

ADDRESSES, BOOT_DISKS = "BUS_ADDRESSES", "BOOT_DISKS"
"""Items of OS that preserve the bus addresses and the boot order when devices come and go."""

_EMPTY = Vector()

_DEFAULTS = "HARDWARE_DEFAULTS"
"""The item of OS with the defaults that host, cluster and zone had at the first deployment."""

VARIABLES = "UEFI_VARIABLES"
"""The item of OS with two file names for UEFI variables: ours, a colon, and OpenNebula's."""

BOOTED_MACHINE = "BOOTED_MACHINE"
"""The item of OS with the exact machine type of the last boot, such as pc-i440fx-7.2."""

SCSI_CONTEXT = "Q35_SCSI_CONTEXT"
"""The item of OS that puts the context CD on the bus of ``sd`` disks, if the machine is q35."""

BOOTED_CPU = "BOOTED_CPU"
"""The item of OS with the CPU model and features of the last boot, such as "Nehalem +aes"."""

BOOTED_HOST_CPU = "BOOTED_HOST_CPU"
"""The item of OS with what the guest has seen of a physical CPU: see ``processors``."""

SECURE_LOADERS = (".secboot.fd", ".ms.fd", ".snakeoil.fd")
"""How the names of firmware with Secure Boot end."""

_NEW = "2"
_IMPORTED = "imported"
_UEFI_ON_Q35 = "3"
"""As ``_NEW``, but UEFI makes q35 the default machine: RHEL has no firmware for pc."""

INTERNAL_ITEMS = (
    *("UUID", _VERSION, ADDRESSES, BOOT_DISKS, _DEFAULTS),
    *(VARIABLES, BOOTED_MACHINE, BOOTED_CPU, BOOTED_HOST_CPU, SCSI_CONTEXT),
)
"""The items of OS that ``resolve`` does not take from a template."""

MEMORY_MIN_MB = 8

_CAN_BE_OFF = {
    name: [key for key, kind in schema.fields.items() if isinstance(kind, fields.OrOff)]
    for name, schema in attributes.SECTIONS.items()
}


def check_bootable_memory(vm: Vm) -> None:
    """Raise ``Failure`` if a VM has an image, but less memory than any guest needs to boot.

    Such a size was meant as GB. A VM without an image has nothing to boot, and may have any size.
    """
    size = int(vm.spec.get("MEMORY"))
    if size < MEMORY_MIN_MB and any("IMAGE_ID" in disk for disk in vm.spec.vectors("DISK")):
        cause = f"is in MB, and no guest boots with less than {MEMORY_MIN_MB}"
        advice = f"For {size} GB, give {size * 1024}"
        raise internal_error(
            f"MEMORY {cause}. {advice}", attribute="MEMORY", reason=f"Memory {cause}. {advice}"
        )


def check_capacity(given: Template) -> None:
    """Raise ``Failure`` unless a template has a valid MEMORY and CPU.

    The messages begin like OpenNebula's.
    """
    for name, expected in (("MEMORY", "integer"), ("CPU", "float or integer")):
        try:
            attributes.SINGLES[name].parse(given.get(name))
        except BadValue as error:
            advice = f"Give {error}"
            reason = f"{name} must be {error.brief}"
            if not given.get(name):
                others = (other for other in given.names() if other not in attributes.SINGLES)
                hint = misspelling_hint(others, name)
                advice = f"It is missing{hint or '.'} Set {name} or --{name.lower()} to {error}"
                reason = f"{name} is missing, and must be {error.brief}"
            raise internal_error(
                f"{name} attribute must be a positive {expected} value. {advice}",
                attribute=name,
                reason=reason,
            ) from None


def resolve(vm: Vm, fresh: str) -> None:
    """Move the validated capacity, sections and INPUTs from ``vm.template`` to ``vm.spec``.

    The UUID and a random console password are derived from ``fresh``, the call's random text.
    """
    for name, text in vm.template.pick(attributes.SINGLES).items():
        if value := attributes.SINGLES[name].canonical(text):
            vm.spec.set(name, value)
            vm.template.remove(name)
    uuid, password = (sha256(f"{use} {vm.oid} {fresh}".encode()).digest() for use in ("id", "key"))
    completions: dict[str, Callable[[dict[str, str]], None]] = {
        "OS": lambda values: _os(values, UUID(bytes=uuid[:16], version=4)),
        "TOPOLOGY": lambda values: _topology(values, vcpus(vm)),
        "GRAPHICS": lambda values: complete_graphics(values, urlsafe_b64encode(password).decode()),
    }
    present = {*vm.template.names(), *completions}
    for name in filter(present.__contains__, attributes.SECTIONS):
        is_given = vm.template.vector(name) is not None or vm.template.values(name) == [""]
        values = next(iter(attributes.take(vm, name)), {})
        if name in completions:
            with checks.inside(name), checks.within(name):
                completions[name](values)
        if values or is_given:
            vm.spec.set(name, Vector(values))
    for device in attributes.take(vm, "INPUT"):
        if _is_ps2_tablet(device):
            device["BUS"] = "usb"
        elif device.get("BUS") == "ps2":
            device.setdefault("TYPE", "mouse")
        vm.spec.add("INPUT", Vector(device))


def given_uuid(given: Template) -> str:
    """Return the OS/UUID that a validated template asks for, or "" if it asks for none."""
    return without_disabled("OS", attributes.items("OS", given.vector("OS") or {})).get("UUID", "")


def section(vm: Vm, name: str) -> Vector:
    """Return the vector ``name`` of ``vm.spec``, or an empty one if it is missing."""
    vector = vm.spec.vector(name)
    return _EMPTY if vector is None else vector


def effective(vm: Vm, name: str) -> dict[str, str]:
    """Return a section's items with its pinned defaults, and without those that are turned off."""
    return _effective(vm, name).copy()


@cached_by_spec
def _effective(vm: Vm, name: str) -> dict[str, str]:
    """Return the cached items of section ``name``, with pinned defaults and without disabled ones.

    The dict is shared, and must not be modified.
    """
    items = pinned_defaults(vm, name)
    own = vm.spec.vector(name)
    if own is not None:
        items.update(own.items())
    return items and without_disabled(name, items)


def without_disabled(name: str, items: Mapping[str, str]) -> dict[str, str]:
    """Return a copy of a section's items without the optional ones that are set to NO or the
    like.
    """
    enabled = dict(items)
    for key in _CAN_BE_OFF[name]:
        if key in enabled and fields.is_off(enabled[key]):
            del enabled[key]
    return enabled


def pinned_defaults(vm: Vm, name: str) -> dict[str, str]:
    """Return the VM's pinned default items for the vector ``name``, or {} if it has none."""
    stored = section(vm, "OS").get(_DEFAULTS)
    return dict(_parse_defaults(stored, name)) if stored and name in PINNED else {}


@lru_cache(maxsize=64)
def _parse_defaults(stored: str, name: str) -> Mapping[str, str]:
    """Return the valid items for the vector ``name`` in the text of OS/HARDWARE_DEFAULTS.

    They are validated again, because a legacy VM has any item that its user wrote.
    """
    items = {path.removeprefix(f"{name}."): text for path, text in parse_qsl(stored)}
    return fields.valid_items(PINNED[name], items)


def store_defaults(vm: Vm, vectors: Mapping[str, Mapping[str, str]]) -> None:
    """Replace the VM's pinned defaults, in OS/HARDWARE_DEFAULTS, with these items by vector
    name.
    """
    paths = {
        f"{name}.{key}": value for name, items in vectors.items() for key, value in items.items()
    }
    set_item(vm, "OS", _DEFAULTS, urlencode(paths))


def set_item(vm: Vm, name: str, key: str, value: str) -> None:
    """Set ``key`` in the section ``name`` of ``vm.spec``, creating the section if necessary."""
    vm.spec.set(name, Vector({**section(vm, name), key: value}))


def has_guest_agent(vm: Vm) -> bool:
    return checks.is_yes(effective(vm, "FEATURES"), "GUEST_AGENT", default=True)


def has_video(vm: Vm) -> bool:
    """Whether the domain has a video device, which libvirt adds by itself for a console."""
    model = effective(vm, "VIDEO").get("TYPE", "auto")
    if model == "auto":
        return not is_legacy(vm) or bool(section(vm, "GRAPHICS"))
    return model != "none"


def vcpus(vm: Vm) -> int:
    return int(vm.spec.get("VCPU", "1"))


def io_threads(vm: Vm) -> int:
    return int(effective(vm, "FEATURES").get("IOTHREADS", 0))


def names_architecture(system: Mapping[str, str]) -> bool:
    """Return True if these items of OS determine an architecture, by ARCH or MACHINE."""
    return "ARCH" in system or "MACHINE" in system


def implies_arm(system: Mapping[str, str]) -> bool:
    """Whether these items of OS describe an aarch64 guest."""
    if "ARCH" in system:
        return system["ARCH"] == fields.ARM
    return system.get("MACHINE", "").startswith("virt")


def is_arm(vm: Vm) -> bool:
    return _platform(vm).is_arm


def firmware(vm: Vm) -> str:
    """Return "BIOS", "UEFI", or the path of the VM's UEFI firmware."""
    return _platform(vm).firmware


def has_secure_boot(vm: Vm) -> bool:
    return _platform(vm).has_secure_boot


def needs_smm(vm: Vm) -> bool:
    """Whether the firmware protects its variables with x86's System Management Mode."""
    return _platform(vm).needs_smm


def machine_type(vm: Vm) -> str:
    """Return the VM's QEMU machine type, or "" for libvirt's default, which is pc."""
    return _platform(vm).machine


def is_q35(vm: Vm) -> bool:
    """Return True for a q35 machine type, which has SATA instead of IDE."""
    return "q35" in machine_type(vm)


def is_express(vm: Vm) -> bool:
    """Whether the machine has PCI Express ports instead of slots. It then has no IDE."""
    platform = _platform(vm)
    return platform.is_arm or "q35" in platform.machine


class _Platform(NamedTuple):
    is_arm: bool = False
    firmware: str = "BIOS"
    has_secure_boot: bool = False
    needs_smm: bool = False
    machine: str = ""


_PLATFORM_ITEMS = (_DEFAULTS, "ARCH", "MACHINE", "FIRMWARE", "FIRMWARE_SECURE", _VERSION)


@cached_by_spec
def _platform(vm: Vm) -> _Platform:
    """Return the VM's effective architecture, firmware and machine type."""
    return _derive_platform(section(vm, "OS").pick(_PLATFORM_ITEMS))


@lru_cache(maxsize=64)
def _derive_platform(values: tuple[str | None, ...]) -> _Platform:
    """Return the architecture, firmware and machine type that a VM's OS attribute implies.

    ``values`` has the items of OS, such as ARCH and FIRMWARE, in the order of ``_PLATFORM_ITEMS``.
    A missing item is None.
    """
    own = {key: value for key, value in zip(_PLATFORM_ITEMS, values, strict=True) if value}
    system = {**_parse_defaults(own.pop(_DEFAULTS, ""), "OS"), **own}
    arm = implies_arm(system)
    machine = system.get("MACHINE", "")
    loader = system.get("FIRMWARE", "UEFI" if arm else "BIOS")
    if loader != "UEFI" and not loader.startswith("/"):  # a legacy VM may have any word
        return _Platform(arm, machine=machine or ("virt" if arm else ""))
    is_secure = checks.is_yes(system, "FIRMWARE_SECURE")
    smm = not arm and (is_secure or loader.endswith(SECURE_LOADERS))
    is_express = smm or own.get(_VERSION) == _UEFI_ON_Q35
    machine = machine or ("virt" if arm else "q35" if is_express else "")
    return _Platform(arm, loader, is_secure, smm, machine)


@cached_by_spec
def is_legacy(vm: Vm) -> bool:
    """Return True if the VM has no OS/HARDWARE_VERSION.

    Its guest keeps the CPU model and PCI slots that such VMs have always had.
    """
    return _VERSION not in section(vm, "OS")


def is_imported(vm: Vm) -> bool:
    """Return True if OpenNebula first deployed the VM. Its guest keeps its former CPU model."""
    return section(vm, "OS").get(_VERSION) == _IMPORTED


def prefer_q35(vm: Vm) -> None:
    """Mark a VM so that its machine type defaults to q35 if it uses UEFI.

    Call this only before its first boot.
    """
    set_item(vm, "OS", _VERSION, _UEFI_ON_Q35)


def has_former_default(vm: Vm) -> bool:
    """Return True if the VM uses UEFI on machine type pc because ``prefer_q35`` never marked it.

    A new VM from the same template would get q35. Returns False for a legacy VM.
    """
    return firmware(vm) != "BIOS" and not machine_type(vm) and not is_legacy(vm)


def mark_imported(vm: Vm, fresh: str) -> None:
    """Set HARDWARE_VERSION and UUID in the OS of a VM that was imported from OpenNebula.

    The UUID is the VM's DEPLOY_ID if that is a UUID, or else its existing one. Failing both, it is
    derived from the random text ``fresh``.
    """
    set_item(vm, "OS", _VERSION, _IMPORTED if vm.record else _NEW)
    uuid = UUID(bytes=sha256(f"id {vm.oid} {fresh}".encode()).digest()[:16], version=4)
    for text in (section(vm, "OS").get("UUID", ""), vm.deploy_id):
        with suppress(ValueError):
            uuid = UUID(text)
    set_item(vm, "OS", "UUID", str(uuid))


def _os(values: dict[str, str], uuid: UUID) -> None:
    """Remove the server's own items from the OS ``values``, and set UUID and HARDWARE_VERSION."""
    for key in INTERNAL_ITEMS:  # clients copy OS from other VMs
        values.pop(key, None)
    values |= {"UUID": str(uuid), _VERSION: _NEW}


def _topology(values: dict[str, str], count: int) -> None:
    """Fill in SOCKETS, CORES and THREADS in the TOPOLOGY ``values``, for ``count`` vCPUs.

    Does nothing if ``values`` is empty, or has a PIN_POLICY other than NONE. Raises ``Failure`` if
    the product of the given numbers differs from ``count``.
    """
    if not values or values.get("PIN_POLICY", "NONE") != "NONE":
        return  # capacity.dedicated.numa completes the topology of a pinned VM
    # As in OpenNebula, 0 means not set, and the default is one socket.
    numbers = {key: number for key in attributes.TOPOLOGY if (number := int(values.get(key, 0)))}
    numbers = numbers or {"CORES": count}
    if prod(numbers.values()) != count:
        raise internal_error(
            "Total threads per core and socket needs to match VCPU", attribute="VCPU"
        )
    values |= {key: str(numbers.get(key, 1)) for key in attributes.TOPOLOGY}


def warnings(given: Template) -> list[str]:
    """Return warnings about a console password or a PS/2 tablet that will not apply as written."""
    messages = password_warnings(given)
    if any(_is_ps2_tablet(attributes.items("INPUT", it)) for it in given.vectors("INPUT")):
        messages.append("INPUT: a tablet cannot be on ps2, so it is on usb")
    return messages


def password_warnings(given: Template) -> list[str]:
    """Return warnings about a console password that is too long or lost, or has a wrong name."""
    messages = []
    graphics = attributes.items("GRAPHICS", given.vector("GRAPHICS") or {})
    kind = graphics.get("TYPE", "")
    password = graphics.get("PASSWD", "")
    if kind in PASSWORD_BYTES and at_rest.is_sealed(password):
        messages.append("GRAPHICS/PASSWD cannot be decrypted with one_key, so it is now random")
    elif kind in PASSWORD_BYTES and cut_password(kind, password) != password:
        most = PASSWORD_BYTES[kind]
        messages.append(f"GRAPHICS/PASSWD is too long: {kind} checks only its first {most} bytes")
    return messages + [f"GRAPHICS: {key} sets no password" for key in password_slips(graphics)]


def _is_ps2_tablet(device: Mapping[str, str]) -> bool:
    return (device.get("TYPE"), device.get("BUS")) == ("tablet", "ps2")


def cut_password(console: str, text: str) -> str:
    """Return a password truncated to the bytes that a "VNC" or "SPICE" console uses."""
    if at_rest.is_sealed(text):  # Its first bytes would be a password that everybody knows.
        return text
    return text.encode()[: PASSWORD_BYTES.get(console)].decode(errors="ignore")


def password_slips(graphics: Mapping[str, str]) -> list[str]:
    """Return the keys of GRAPHICS that look like a misspelt PASSWD, if no password is set."""
    if graphics.get("TYPE") not in PASSWORD_BYTES or "PASSWD" in graphics:
        return []
    if checks.is_yes(graphics, "RANDOM_PASSWD"):
        return []
    return [
        key for key in graphics if key not in _SECRET and ("PASS" in key or near_miss(key, _SECRET))
    ]


def check_password(given: Template, stored: Template) -> None:
    """Raise ``Failure`` if a misspelt key in GRAPHICS leaves the console without a password.

    A key that the ``stored`` template already has is accepted.
    """
    for key in password_slips(attributes.items("GRAPHICS", given.vector("GRAPHICS") or {})):
        if key not in (stored.vector("GRAPHICS") or ()):
            raise internal_error(
                f"GRAPHICS: Unknown attribute {key}. Did you mean PASSWD or RANDOM_PASSWD?",
                attribute=f"GRAPHICS/{key}",
            )


def complete_graphics(values: dict[str, str], random_password: str) -> None:
    """Truncate PASSWD in the GRAPHICS ``values`` to the length that the console checks.

    It is first set to ``random_password`` if it cannot be decrypted, or if it is missing and
    RANDOM_PASSWD is on. If TYPE names no console, clear ``values`` instead.
    """
    if values.get("TYPE", "NONE") == "NONE":
        values.clear()
        return
    for key in CONSOLE_ITEMS:
        values.pop(key, None)
    if at_rest.is_sealed(values.get("PASSWD", "")):
        values["PASSWD"] = random_password
    elif checks.is_yes(values, "RANDOM_PASSWD"):
        values.setdefault("PASSWD", random_password)
    if "PASSWD" in values:
        values["PASSWD"] = cut_password(values["TYPE"], values["PASSWD"])
