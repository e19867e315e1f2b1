"""Gathers the facts for a host's periodic report: capacity, attributes, problems and warnings."""

from __future__ import annotations

import asyncio
import json
import os
from collections.abc import Mapping
from contextlib import suppress
from glob import glob

from oned.agent.errors import Failed, Unavailable
from oned.agent.findings import readiness
from oned.agent.formats import mount_table
from oned.agent.linux import (
    bridges,
    files,
    guest_support,
    libvirt,
    machine_types,
    programs,
    sysfs,
    volumes,
)
from oned.agent.linux.gateway_support import GatewaySupport
from oned.agent.linux.meter import Meter
from oned.agent.protocol import Report, Space, requirements
from oned.agent.protocol.inventory import DEVICES_MAX
from oned.agent.system import Storage

_MACHINE = os.uname().machine
_EMULATORS = (
    *(f"/usr/bin/qemu-system-{_MACHINE}", f"/usr/lib/{_MACHINE}-linux-gnu/qemu"),
    *("/usr/libexec/qemu-kvm", "/usr/lib64/qemu-kvm"),
    *("/run/libvirtd.pid", "/run/virtqemud.pid"),
)
"""QEMU, its modules, and a trace of libvirt's start: the capabilities change with them."""


class Probes:
    """Remembers the costly checks once they pass, and the CPU times of the last report."""

    def __init__(self, meter: Meter) -> None:
        self._domain_types: set[str] = set()
        self._machine_types: dict[str, str] = {}
        self._emulators: object = None
        self._ticks = (0, 0)
        self._meter = meter
        self._gateways = GatewaySupport()

    async def describe(self, hypervisor: str, *, is_first: bool) -> Report:
        """Return a new report on the host, without its space, domains and directories.

        With ``is_first``, libvirt's capabilities are read again instead of taken from the cache.
        """
        if is_first:
            self._domain_types = set()
        if (emulators := programs.stamps(*_EMULATORS)) != self._emulators or is_first:
            self._emulators = emulators
            self._machine_types = {}
        memory = _fields("/proc/meminfo")
        cpu = _fields("/proc/cpuinfo")
        machine = os.uname()
        total_kb, free_kb = (int(memory[key].split()[0]) for key in ("MemTotal", "MemAvailable"))
        total_cpu = 100 * (os.cpu_count() or 1)
        report = Report(
            total_cpu=total_cpu,
            used_cpu=round(total_cpu * self._busy_fraction()),
            total_memory_kb=total_kb,
            used_memory_kb=total_kb - free_kb,
            space=Space(total_mb=0, used_mb=0, free_mb=0),
            attributes={
                "ARCH": machine.machine,
                "BRIDGES": " ".join(bridges.existing()),
                **_cgroups(),
                **processor(cpu),
                **guest_support.attributes(),
                "HOSTNAME": machine.nodename,
                "HYPERVISOR": hypervisor,
                "MODELNAME": cpu.get("model name", machine.machine),
            },
            domains=None,
            directories=[],
            problems=[],
            warnings=[],
            usage=await self._meter.read(),
        )
        try:
            await self._check_emulator(report, hypervisor, cpu.get("flags", ""))
        except Unavailable as error:
            report["problems"].append(str(error))
        _check_programs(report)
        if verdict := await self._gateways.verdict(is_fresh=is_first):
            report["attributes"][requirements.GATEWAYS] = verdict
        await _identify(report)
        await _add_inventory(report)
        return report

    def _busy_fraction(self) -> float:
        """Return the CPU's busy share since the last report, or at first since boot."""
        with open("/proc/stat") as file:
            ticks = [int(field) for field in file.readline().split()[1:9]]
        total = sum(ticks)
        idle = ticks[3] + ticks[4]
        last_total, last_idle = self._ticks
        self._ticks = (total, idle)
        elapsed = total - last_total
        return (elapsed - max(idle - last_idle, 0)) / elapsed if elapsed > 0 else 0

    async def _check_emulator(self, report: Report, hypervisor: str, flags: str) -> None:
        """Check that libvirt offers ``hypervisor`` (kvm or qemu), and add the outcome to
        ``report``.

        If it does, add the host's machine types and CPU models as attributes; if not, add a
        problem. ``flags`` are the CPU's flags from /proc/cpuinfo. libvirt's answers are cached once
        the check passes.
        """
        if hypervisor not in self._domain_types:
            self._domain_types = await libvirt.domain_types()
        support = readiness.Virtualization(
            domain_types=self._domain_types,
            cpu_flags=flags.split(),
            is_kvm_closed=_is_closed("/dev/kvm"),
            install_qemu=programs.install_command("qemu-system", "qemu-kvm"),
        )
        if problems := readiness.virtualization(hypervisor, support):
            report["problems"] += problems
        else:
            self._machine_types = self._machine_types or await machine_types.attributes(hypervisor)
            report["attributes"].update(self._machine_types)


async def check_storage(datastores: str) -> Storage:
    """Return the space, problems and warnings of the directory that holds the datastores."""
    storage = Storage(await files.space(datastores), [], [])
    await files.in_thread(_check_datastores, datastores, storage)
    return storage


def _check_programs(report: Report) -> None:
    """Add a problem to the report if qemu-img is missing, and a warning if ssh or tar is."""
    # ssh and tar are only for copies from and to other hosts.
    for program, findings in (
        ("qemu-img", report["problems"]),
        ("ssh", report["warnings"]),
        ("tar", report["warnings"]),
    ):
        try:
            programs.find(program)
        except Failed as error:
            findings.append(str(error))


def _check_datastores(directory: str, storage: Storage) -> None:
    """Add problems and warnings about write access, space and mount options to ``storage``."""
    if not os.access(files.nearest_existing(directory), os.W_OK | os.X_OK):
        storage.problems.append(readiness.unwritable(directory))
    free_mb = storage.space["free_mb"]
    if full := readiness.space(directory, free_mb, readiness.FULL_MB):
        storage.problems.extend(full)
    else:
        storage.warnings.extend(readiness.space(directory, free_mb, readiness.LOW_MB))
    storage.warnings.extend(mount_table.warnings(volumes.read_mount_table(), places(directory)))


def _is_closed(device: str) -> bool:
    """Return True if a device exists, but this user may not read and write it."""
    return os.path.exists(device) and not os.access(device, os.R_OK | os.W_OK)


def places(datastores: str) -> list[str]:
    """Return the real path of the datastores' directory, and the paths of its entries.

    Links among the entries are followed only once, since a mount may hang.
    """
    real = os.path.realpath(datastores)
    with suppress(OSError), os.scandir(real) as entries:
        names = (os.readlink(it) if it.is_symlink() else it.name for it in entries)
        return [real, *(os.path.normpath(os.path.join(real, name)) for name in names)]
    return [real]


def _cgroups() -> dict[str, str]:
    """Return the host attribute CGROUPS_VERSION, or {} if the CPU controller is not available.

    Without that controller, libvirt refuses a domain with CPU shares.
    """
    with suppress(OSError), open("/sys/fs/cgroup/cgroup.controllers") as controllers:
        return {"CGROUPS_VERSION": "2"} if "cpu" in controllers.read().split() else {}
    return {"CGROUPS_VERSION": "1"} if glob("/sys/fs/cgroup/cpu*/cpu.shares") else {}


def processor(cpu: Mapping[str, str]) -> dict[str, str]:
    """Return CPU_VENDOR and CPU_SIGNATURE for the fields of /proc/cpuinfo; none on ARM."""
    if not (vendor := cpu.get("vendor_id")):
        return {}
    return {
        "CPU_VENDOR": vendor.replace("Genuine", "").replace("Authentic", ""),
        "CPU_SIGNATURE": "-".join(cpu.get(key, "") for key in ("cpu family", "model", "stepping")),
    }


def _fields(path: str) -> dict[str, str]:
    """Parse a file of ``name: value`` lines, such as /proc/meminfo."""
    with open(path) as file:
        pairs = (line.partition(":") for line in file)
        return {name.strip(): value.strip() for name, _, value in pairs}


async def _identify(report: Report) -> None:
    """Add the host's boot ID and global IP addresses to the report, if they can be read."""
    with suppress(OSError), open("/proc/sys/kernel/random/boot_id") as file:  # noqa: ASYNC230
        report["boot_id"] = file.read().strip()
    with suppress(Failed, Unavailable, ValueError):
        links = json.loads(await programs.run("ip", "-json", "address", seconds=5))
        addresses = (info for link in links for info in link.get("addr_info", ()))
        report["addresses"] = [info["local"] for info in addresses if info.get("scope") == "global"]


async def _add_inventory(report: Report) -> None:
    """Add the NUMA nodes, their usage and up to ``DEVICES_MAX`` PCI devices to the report."""
    report["usage"]["nodes"] = await asyncio.to_thread(sysfs.read_node_usage)
    report["inventory"] = inventory = await asyncio.to_thread(sysfs.read_inventory)
    if len(inventory["devices"]) > DEVICES_MAX:
        del inventory["devices"][DEVICES_MAX:]
        report["warnings"].append(f"Only the first {DEVICES_MAX} PCI devices can be given to VMs.")
