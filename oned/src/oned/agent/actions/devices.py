"""Actions that hotplug the devices of a running guest. They succeed if its domain is gone.

Devices are elements of libvirt's domain XML.
"""

from __future__ import annotations

from collections.abc import Iterator
from posixpath import basename
from xml.etree import ElementTree as ET

from oned.agent import network, storage
from oned.agent.errors import Failed
from oned.agent.execution.action import Action
from oned.agent.execution.attempt import Attempt, clock
from oned.agent.facets.devices import DEVICES
from oned.agent.guests import context, machines
from oned.agent.protocol import Machine, Result, layer_names
from oned.agent.protocol.devices import ChangeContext, Hotplug
from oned.agent.storage import vm_files

_POLL_SECONDS = 1
_REQUEST_SECONDS = 6
"""The pause between unplug requests.

On PCI Express, a second within 5 seconds cancels the first.
"""


async def plug(attempt: Attempt, work: Hotplug) -> Result:
    """Attach a device and its controllers unless the guest has them, and connect a new NIC.

    If the guest is off, nothing is changed, and the result says that it is not ``running``.
    """
    machine = work["machine"]
    if (domain := await _domain(attempt, machine)) is None:
        return {"outcome": "done", "running": False}
    present = domain.findall("devices/*")
    await attempt.say(f"Adding {_target(work)} to {machine['domain']}")
    await network.before(attempt, work["nics"])
    for xml in (*work["controllers"], work["device"]):
        if _match(present, xml) is None:
            await _attach(attempt, machine, _fitted(domain, xml))
    await network.after(attempt, work["nics"])
    return {"outcome": "done"}


async def _attach(attempt: Attempt, machine: Machine, xml: str) -> None:
    """Attach one device to the domain. If no PCI slot is free, add advice to the error."""
    await attempt.check()
    try:
        await attempt.system.facet(DEVICES).attach(machine["uuid"], xml, attempt.lock)
    except Failed as error:
        if "No more available PCI slots" in str(error):
            raise Failed(f"{error}. Power the VM off, and attach the device then") from error
        raise


async def unplug(attempt: Attempt, work: Hotplug) -> Result:
    """Ask the guest repeatedly to release the order's device, until the device is detached.

    For a NIC, then remove its network setup from the host. Raises ``Failed`` if the guest still has
    the device at the order's timeout.
    """
    machine = work["machine"]
    next_request = clock()
    refusal = ""
    await attempt.say(f"Waiting for the guest to release {_target(work)}")
    while (device := await _find(attempt, await _devices(attempt, machine), work)) is not None:
        if attempt.is_overdue:
            raise Failed(
                f"The guest did not release {_target(work)} within"
                f" {attempt.order['timeout_seconds']} seconds{refusal}, so the VM keeps it."
                " Detach it again, or power the VM off first"
            )
        if clock() < next_request:
            await attempt.pause(_POLL_SECONDS)
            continue
        # A guest that is still booting misses the request.
        await attempt.check()
        try:
            await attempt.system.facet(DEVICES).detach(machine["uuid"], _text(device), attempt.lock)
        except Failed as error:  # also if an earlier request is pending, or has just succeeded
            refusal = f" ({error})"
        next_request = clock() + _REQUEST_SECONDS
    await network.clean(attempt, work["nics"])
    return {"outcome": "done"}


async def find(attempt: Attempt, work: Hotplug) -> Result:
    """Return a result that says whether the guest runs and, if so, whether the order's device is
    ``attached``.

    For a NIC, also finish an interrupted hotplug: set up its network on the host if it is attached,
    and remove that setup if not.
    """
    present = await _devices(attempt, work["machine"])
    is_attached = await _find(attempt, present, work) is not None
    await (network.after if is_attached else network.clean)(attempt, work["nics"])
    if present is None:
        return {"outcome": "done", "running": False}
    return {"outcome": "done", "running": True, "details": {"attached": is_attached}}


async def change_context(attempt: Attempt, work: ChangeContext) -> Result:
    """Write a new context CD for a running guest, eject the old one, and insert the new one."""
    system = attempt.system
    machine = work["machine"]
    if not await machines.is_running(system, machine):
        return {"outcome": "done", "running": False}
    store = storage.of(attempt, machine)
    devices = system.facet(DEVICES)
    await store.require()
    await attempt.say(f"Changing the context CD of {machine['domain']}")
    await vm_files.provide(attempt, machine)
    # QEMU keeps the old file open, so a full datastore leaves the guest with its old CD.
    await attempt.check()
    path = store.path(work["context_disk"])
    result = await context.write_cd(attempt, machine, path, work["context"])
    empty = _parse(work["device"])
    empty[:] = [child for child in empty if child.tag not in ("source", "backingStore")]
    await attempt.check()
    await devices.change_media(machine["uuid"], _text(empty), attempt.lock)
    await devices.change_media(machine["uuid"], work["device"], attempt.lock)
    return result


async def _devices(attempt: Attempt, machine: Machine) -> list[ET.Element] | None:
    """Return the domain's current devices, or None if it does not run."""
    domain = await _domain(attempt, machine)
    return None if domain is None else domain.findall("devices/*")


async def _domain(attempt: Attempt, machine: Machine) -> ET.Element | None:
    """Return the domain's current XML, or None if it does not run."""
    if not await machines.is_running(attempt.system, machine):
        return None
    return _parse(await attempt.system.facet(DEVICES).domain_xml(machine["uuid"]))


async def _find(
    attempt: Attempt, present: list[ET.Element] | None, work: Hotplug
) -> ET.Element | None:
    """Return the order's device from among ``present``, or None if it is not attached.

    Disks are also compared by their real paths, because a domain that OpenNebula started may name
    an image by the link in the VM's directory.
    """
    if (attached := _match(present, work["device"])) is not None:
        return attached
    image = _value(_parse(work["device"]), "source", "file")
    real_path = attempt.system.real_path
    for device in present or ():
        link = _value(device, "source", "file")
        if image and link and _value(device, "target", "dev") == _target(work):
            return device if await real_path(link) == await real_path(image) else None
    return None


def _match(present: list[ET.Element] | None, xml: str) -> ET.Element | None:
    """Return the element of ``present`` that is the same device as ``xml``, or None."""
    wanted = _identity(_parse(xml))
    return next((device for device in present or () if _identity(device) == wanted), None)


def _identity(device: ET.Element) -> tuple[str, ...]:
    """Return the key by which devices are compared: tag, target, source name and MAC address.

    For a controller, it is tag, type and index. The target alone is not enough: after a restore, it
    may belong to a device that is not in the database.
    """
    if device.tag == "controller":
        return device.tag, device.get("type", ""), device.get("index", "")
    source = _value(device, "source", "file") or _value(device, "source", "name")
    if device.tag == "disk":
        source = source or _value(device, "source", "dev")
    mac = _value(device, "mac", "address")
    name = basename(layer_names.disk_of(source))
    return device.tag, _value(device, "target", "dev"), name, mac.lower()


def _fitted(domain: ET.Element, xml: str) -> str:
    """Return a device's XML without any PCI address or I/O thread that the domain cannot provide.

    The domain may have been started without fixed addresses and spare ports, or before an
    ``updateconf``.
    """
    device = _parse(xml)
    present = domain.findall("devices/*")
    for driver in device.iterfind("driver[@iothread]"):
        if int(driver.attrib["iothread"]) > int(domain.findtext("iothreads", "0")):
            del driver.attrib["iothread"]
    taken = {slot for other in present for slot in _pci_slots(other)}
    buses = {int(other.get("index", "0")) for other in present if other.get("type") == "pci"}
    if any((bus, slot) in taken or bus not in {0, *buses} for bus, slot in _pci_slots(device)):
        device[:] = [child for child in device if child.tag != "address"]
    return _text(device)


def _pci_slots(device: ET.Element) -> Iterator[tuple[int, int]]:
    """Yield the bus and slot of each PCI address of a device."""
    for address in device.iterfind("address[@type='pci']"):
        yield int(address.get("bus", "0"), 0), int(address.get("slot", "0"), 0)


def _target(work: Hotplug) -> str:
    """Return the target name of the order's device, such as ``vdb`` or a tap's name."""
    return _value(_parse(work["device"]), "target", "dev")


def _value(device: ET.Element, tag: str, attribute: str) -> str:
    """Return an attribute of the device's child ``tag``, or "" if either is missing."""
    child = device.find(tag)
    return "" if child is None else child.get(attribute, "")


def _parse(xml: str) -> ET.Element:
    return ET.fromstring(xml)  # noqa: S314 (written by the leader or by libvirt)


def _text(device: ET.Element) -> str:
    """Serialize a device as XML."""
    return ET.tostring(device, encoding="unicode")


def _mounts(work: Hotplug) -> list[str]:
    """Return the datastore directories that must be reachable for a hotplug; none for a NIC."""
    return [] if work["nics"] else storage.mounts_of_xml(work["machine"], work["device"])


ACTIONS = {
    "plug": Action(plug, _mounts),
    "unplug": Action(unplug, _mounts),
    "find": Action(find),
    "context": Action(change_context, lambda work: storage.mounts(work["machine"])),
}
