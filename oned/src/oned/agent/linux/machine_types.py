"""The machine types and CPU models that a host offers, as OpenNebula's host attributes.

Sunstone fills the menus of its forms with them. Some are ours: LIBVIRT_VERSION, GUEST_OPTIONS (see
``protocol.capabilities``), MACHINE_ALIASES, such as ``pc:pc-i440fx-7.2``, and GUEST_CPU_FEATURES.
The last has the features that the hypervisor can give a guest, while KVM_CPU_FEATURES has those of
the physical CPU.
"""

from __future__ import annotations

import os
from xml.etree import ElementTree as ET

from oned.agent.errors import Failed, Unavailable
from oned.agent.findings import setup
from oned.agent.linux import libvirt
from oned.agent.protocol.capabilities import ATTRIBUTE, offered

_ANSWER_SECONDS = 2
"""A report waits for this, and must not be late."""


async def attributes(hypervisor: str) -> dict[str, str]:
    """Return the attributes, or none if libvirt does not answer."""
    try:
        host = await _ask("capabilities")
        domain = await _ask("domcapabilities", "--virttype", hypervisor)
        version = setup.libvirt_version(await _ask("version", "--daemon"))
    except (Failed, Unavailable):
        return {}
    cpu = await _expand_cpu(host, "cpu-baseline")
    guest_cpu = await _expand_cpu(domain, "hypervisor-cpu-baseline", "--virttype", hypervisor)
    return {
        **parse(host, domain, cpu, os.uname().machine),
        "GUEST_CPU_FEATURES": _features(guest_cpu),
        "LIBVIRT_VERSION": ".".join(map(str, version)),
    }


def parse(host: str, domain: str, cpu: str, architecture: str) -> dict[str, str]:
    """Return the host attributes from the XML that virsh prints.

    ``host`` is the output of ``capabilities``, ``domain`` of ``domcapabilities``, and ``cpu`` of
    ``cpu-baseline``.
    """
    capabilities, offers = map(ET.fromstring, (host, domain))
    machines = capabilities.findall(f"guest/arch[@name='{architecture}']//machine")
    aliases = (
        f"{machine.text}:{name}" for machine in machines if (name := machine.get("canonical"))
    )
    models = offers.iterfind("cpu/mode[@name='custom']/model")
    return {
        "KVM_MACHINES": " ".join(dict.fromkeys(machine.text or "" for machine in machines)),
        "MACHINE_ALIASES": " ".join(dict.fromkeys(aliases)),
        "KVM_CPU_MODEL": capabilities.findtext("host/cpu/model", ""),
        "KVM_CPU_MODELS": " ".join(
            model.text or "" for model in models if model.get("usable") != "no"
        ),
        "KVM_CPU_FEATURES": _features(cpu),
        ATTRIBUTE: offered(offers),
    }


def _features(cpu: str) -> str:
    """Return the required features in a CPU's XML, separated by commas."""
    root = ET.fromstring(cpu)  # noqa: S314 (from the host's own libvirt)
    required = root.iterfind("feature[@policy='require']")
    return ",".join(feature.attrib["name"] for feature in required)


async def _expand_cpu(capabilities: str, command: str, *options: str) -> str:
    """Return the XML of the CPU in ``capabilities`` with all its features; none if virsh fails."""
    try:
        return await _ask(command, "/proc/self/fd/0", "--features", *options, text=capabilities)
    except (Failed, Unavailable):  # libvirt cannot expand the models of every architecture.
        return "<cpu/>"


async def _ask(*arguments: str, text: str = "") -> str:
    """Run virsh with a short timeout and ``text`` as its input, and return its output."""
    return await libvirt.virsh(*arguments, text=text, seconds=_ANSWER_SECONDS)
