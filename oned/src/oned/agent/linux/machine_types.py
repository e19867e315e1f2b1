"""The machine types and CPU models that a host offers, as OpenNebula's host attributes.

Sunstone fills the menus of its forms with them. MACHINE_ALIASES is ours: ``pc:pc-i440fx-7.2``.
"""

from __future__ import annotations

import os
from xml.etree import ElementTree as ET

from oned.agent.errors import Failed, Unavailable
from oned.agent.linux import libvirt

_ANSWER_SECONDS = 2
"""A report waits for this, and must not be late."""


async def attributes(hypervisor: str) -> dict[str, str]:
    """Return the attributes, or none if libvirt does not answer."""
    try:
        host = await _ask("capabilities")
        domain = await _ask("domcapabilities", "--virttype", hypervisor)
    except (Failed, Unavailable):
        return {}
    try:
        cpu = await _ask("cpu-baseline", "/proc/self/fd/0", "--features", text=host)
    except (Failed, Unavailable):  # libvirt cannot expand the models of every architecture.
        cpu = "<cpu/>"
    return parse(host, domain, cpu, os.uname().machine)


def parse(host: str, domain: str, cpu: str, architecture: str) -> dict[str, str]:
    """Return the host attributes from the XML that virsh prints.

    ``host`` is the output of ``capabilities``, ``domain`` of ``domcapabilities``, and ``cpu`` of
    ``cpu-baseline``.
    """
    capabilities, offers, baseline = map(ET.fromstring, (host, domain, cpu))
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
        "KVM_CPU_FEATURES": ",".join(
            feature.attrib["name"] for feature in baseline.iterfind("feature[@policy='require']")
        ),
    }


async def _ask(*arguments: str, text: str = "") -> str:
    """Run virsh with a short timeout and ``text`` as its input, and return its output."""
    return await libvirt.virsh(*arguments, text=text, seconds=_ANSWER_SECONDS)
