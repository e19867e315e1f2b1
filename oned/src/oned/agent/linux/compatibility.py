"""Asks libvirt whether this host has a domain's emulator, machine type, firmware, CPU and devices.

Nothing is started. Only errors that are known to mean "no" count, because a wrong refusal would
keep a guest from a host that can run it.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from xml.etree import ElementTree as ET

from oned.agent.errors import Failed
from oned.agent.facets.compatibility import Compatibility
from oned.agent.linux import files, libvirt, migrations, remote
from oned.agent.protocol.capabilities import NOT_ARRIVED, REFUSAL
from oned.agent.protocol.migration import Candidate

_ANSWER_SECONDS = 30
_STDIN = "/proc/self/fd/0"
_VIRSH = ("virsh", "--quiet", "--connect=qemu:///system")


class _Compatibility:
    async def objection(self, uuid: str, candidate: Candidate) -> str:
        """Return why this host cannot run the domain, or "" if libvirt names no obstacle.

        Raises ``Failed`` or ``Unavailable`` if the domain's definition cannot be read, or libvirt
        does not answer.
        """
        try:
            xml = candidate.get("xml") or await _definition(uuid, candidate)
            domain = ET.fromstring(migrations.relocated(xml, {}, 0))  # noqa: S314
        except ET.ParseError as error:
            raise Failed(f"The domain's definition is unreadable: {error}") from error
        loader = domain.findtext("os/loader", "").strip()
        if os.path.isabs(loader) and await files.in_thread(_is_missing, loader):
            return f"The firmware {loader} is missing"
        source = candidate.get("host", "")
        for arguments, text in _questions(domain):
            try:
                await libvirt.change(*arguments, text=text, seconds=_ANSWER_SECONDS)
            except Failed as error:
                # An answer that even the guest's own host gives says nothing about this one.
                if re.search(REFUSAL, str(error)) and (
                    not source or await _accepts(source, arguments, text)
                ):
                    return str(error).rpartition("error: ")[2]
        return ""


def facet() -> Compatibility:
    """Return the implementation of this module's interface, for ``System.facet``."""
    return _Compatibility()


async def _definition(uuid: str, candidate: Candidate) -> str:
    """Return the XML of a running or saved domain on another host, with the CPU that it has."""
    host = candidate["host"]
    if path := candidate.get("checkpoint"):
        command = ("head", "-c", str(migrations.DEFINITION_BYTES_MAX), "--", path)
        return _saved_definition(await remote.run(host, *command, seconds=_ANSWER_SECONDS))
    dump = (*_VIRSH, "dumpxml", uuid)
    # Only the migratable form suits an older libvirt, and only the live one has the actual CPU.
    migratable = await remote.run(host, *dump, "--migratable", seconds=_ANSWER_SECONDS)
    return _with_cpu(migratable, await remote.run(host, *dump, seconds=_ANSWER_SECONDS))


def _saved_definition(head: str) -> str:
    """Return the domain XML at the start of a checkpoint, with the CPU in the cookie after it."""
    xml, _, rest = head[max(head.find("<domain "), 0) :].partition("\0")
    return _with_cpu(xml, rest.partition("\0")[0]) if rest.startswith("<cookie") else xml


def _with_cpu(xml: str, other: str) -> str:
    """Return the domain ``xml`` with the CPU's model and features from the document ``other``."""
    domain = ET.fromstring(xml)  # noqa: S314
    if (cpu := ET.fromstring(other).find("cpu")) is not None:  # noqa: S314
        if cpu.find("numa") is None:
            cpu.extend(domain.findall("cpu/numa"))
        domain[:] = [*(child for child in domain if child.tag != "cpu"), cpu]
    return ET.tostring(domain, encoding="unicode")


def _questions(domain: ET.Element) -> Iterator[tuple[list[str], str]]:
    """Yield the virsh commands that must succeed for a domain, each with its input.

    The devices in ``NOT_ARRIVED`` are removed from ``domain``.
    """
    platform = [f"--virttype={domain.get('type')}"]
    for name in ("arch", "machine"):
        platform += [f"--{name}={node.get(name)}" for node in domain.iterfind(f"os/type[@{name}]")]
    emulators = [node.text for node in domain.iterfind("devices/emulator")]
    yield ["domcapabilities", *platform, *(f"--emulatorbin={path}" for path in emulators)], ""
    platform += [f"--emulator={path}" for path in emulators]
    # libvirt verifies such a CPU only after QEMU has started. The last question covers any other.
    if (cpu := domain.find("cpu[@check='full'][model]")) is not None:
        text = ET.tostring(cpu, encoding="unicode")
        yield ["hypervisor-cpu-compare", _STDIN, "--error", *platform], text
    for devices in domain.iterfind("devices"):
        devices[:] = [device for device in devices if device.tag not in NOT_ARRIVED]
    yield ["domxml-to-native", "qemu-argv", _STDIN], ET.tostring(domain, encoding="unicode")


async def _accepts(host: str, arguments: list[str], text: str) -> bool:
    """Return True if a virsh command with the input ``text`` succeeds on another host."""
    try:
        # The shell's input may be a socket, which virsh cannot open by its name.
        command = ("sh", "-c", 'cat | "$@"', "sh", *_VIRSH, *arguments)
        await remote.run(host, *command, text=text, seconds=_ANSWER_SECONDS)
    except Failed:
        return False
    return True


def _is_missing(path: str) -> bool:
    """Return True if a file is known not to exist. QEMU may see one that the agent cannot."""
    try:
        os.stat(path)
    except OSError as error:
        return isinstance(error, FileNotFoundError)
    return False
