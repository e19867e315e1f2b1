"""Calls libvirt through virsh, and converts its errors."""

from __future__ import annotations

import os
import re
from glob import glob
from typing import Any
from xml.etree import ElementTree as ET

from oned.agent import timeout_factors
from oned.agent.errors import Failed, Unavailable
from oned.agent.linux import programs
from oned.agent.system import ASLEEP, CRASHED, IO_ERROR, Lock, Signal

STATUS_FILES = "/run/libvirt/qemu"
_ANSWER_SECONDS = 10
_DISCONNECTED = re.compile(
    "failed to connect to the hypervisor|Disconnected from|End of file while reading data"
    "|Cannot (recv|write) data|client socket is closed"
)
_UNREACHABLE = re.compile(
    r"(?:Cannot access \w+ file|Unable to access) '?(/[^':]+).*: Permission denied"
)
_RESUME_SECONDS = 4
"""A report waits for this, and must not be late."""

# virDomainState and virDomainPausedReason
_PAUSED = "3"
_HALTED = {"6": CRASHED, "7": ASLEEP}
_PAUSED_BY = {
    "1": "paused (user)",
    "5": IO_ERROR,
    "6": "paused (watchdog)",
    "7": "paused (from snapshot)",
    "10": CRASHED,
    # libvirt ends these by itself: migration, save, dump, shutdown, snapshot, start, post-copy.
    **dict.fromkeys(("2", "3", "4", "8", "9", "11", "12"), ""),
}
_STATE = re.compile(r"Domain: '(.*)'\s+state\.state=(\d+)\s+state\.reason=(\d+)")


async def domains(*, is_patient: bool = False) -> dict[str, str]:
    """Return the UUIDs of the active domains, by name. With ``is_patient``, there is no timeout.

    This blocks while libvirt has any domain locked: see ``linux.domains``.
    """
    lines = (await query("list", "--uuid", "--name", is_patient=is_patient)).splitlines()
    pairs = (line.strip().partition(" ") for line in lines)
    return {name.strip(): uuid for uuid, _, name in pairs if uuid}


def parse_halted(domstats: str) -> dict[str, str]:
    """Return the states of paused, sleeping and crashed domains by name, from ``virsh domstats``.

    Pauses that libvirt ends by itself, as during a migration, are left out.
    """
    states = {
        name: _PAUSED_BY.get(reason, "paused (unknown)") if state == _PAUSED else _HALTED.get(state)
        for name, state, reason in _STATE.findall(domstats)
    }
    return {name: state for name, state in states.items() if state}


async def resume_domain(uuid: str, state: str) -> None:
    """Wake a domain if ``state`` is ``ASLEEP``, and otherwise resume it."""
    command = "dompmwakeup" if state == ASLEEP else "resume"
    await change(command, "--domain", uuid, seconds=_RESUME_SECONDS)


def daemon_unit(root: str = "") -> str:
    """Return which of the systemd units virtqemud and libvirtd serves QEMU on this host.

    Starting the other one would stop it. A masked one may still have its links and its program.
    """
    units = [
        unit
        for unit in ("virtqemud", "libvirtd")
        if os.path.realpath(f"{root}/etc/systemd/system/{unit}.service") != os.devnull
    ]
    for pattern in (
        "/run/systemd/units/invocation:{}.s*",  # active
        "/etc/systemd/system/*.wants/{}.s*",  # enabled
        "/usr/sbin/{}",
    ):
        for unit in units:
            if glob(root + pattern.format(unit)):
                return unit
    return "libvirtd"


async def domains_version() -> int | None:
    """Return a number that changes when a domain starts or stops, or None if it is unavailable.

    It is the modification time of libvirt's directory of status files, which anybody may read.
    """
    try:
        return os.stat(STATUS_FILES).st_mtime_ns
    except OSError:
        return None


async def domain_types() -> set[str]:
    """Return libvirt's domain types for this host's architecture, such as ``qemu`` and ``kvm``."""
    capabilities = ET.fromstring(await query("capabilities"))  # noqa: S314
    offered = capabilities.iterfind(f"guest/arch[@name='{os.uname().machine}']/domain")
    return {domain.attrib["type"] for domain in offered}


async def start_domain(
    xml: str, lock: Lock, *, validate: bool = False, paused: bool = False
) -> None:
    """Start a transient domain. With ``validate``, the XML must match libvirt's schema.

    There is no timeout, because virsh has to keep the VM's lock while libvirt may still start the
    domain.
    """
    options = ["--validate"] if validate else []
    if paused:
        options.append("--paused")
    await change("create", "/proc/self/fd/0", *options, text=xml, lock=lock, outlives_agent=True)


async def signal_domain(uuid: str, signal: Signal, lock: Lock) -> None:
    """Shut down, destroy, reboot or reset a domain. Raise ``Failed`` if it does not exist.

    ``shutdown`` only presses the power button.
    """
    if signal == "destroy":
        await change(signal, "--domain", uuid, lock=lock, outlives_agent=True)
    else:
        # These wait for QEMU, which may hang. The power button is pressed again after a timeout;
        # a reboot is never repeated, so it waits until its caller cancels it.
        seconds = _ANSWER_SECONDS if signal == "shutdown" else None
        await change(signal, "--domain", uuid, lock=lock, seconds=seconds)


async def query(*arguments: str, is_patient: bool = False) -> str:
    """Run a read-only virsh command, and return its output. Any failure raises ``Unavailable``.

    With ``is_patient``, there is no timeout.
    """
    try:
        return await virsh(*arguments, seconds=None if is_patient else _ANSWER_SECONDS)
    except (programs.ProgramFailed, Unavailable) as error:
        raise _unavailable(error) from error
    except Failed as error:  # virsh is missing, which says nothing about domains.
        raise Unavailable(str(error)) from error


async def change(*arguments: str, **options: Any) -> str:
    """Run a virsh command with the options of ``programs.run``, and return its output.

    Raises:
        Failed: libvirt has refused the command.
        Unavailable: virsh timed out, was killed or lost its connection, so the effect is unknown.
    """
    try:
        return await virsh(*arguments, **options)
    except programs.ProgramFailed as error:
        if error.status < 0 or _DISCONNECTED.search(str(error)):
            raise _unavailable(error) from error
        # After a syntax error, libvirt quotes the line of the XML, with any password in it.
        reason = re.sub(r"(\(domain_definition\):\d+).*", r"invalid XML in \1", _reason(error))
        if closed := _UNREACHABLE.search(reason):
            reason += (
                ". On NFS with root_squash, each directory above that file needs the permission x"
                f" for others. To check, run on the host: namei -l {closed[1]}"
            )
        raise Failed(f"virsh {arguments[0]}: {reason}") from error


async def virsh(*arguments: str, seconds: float | None = None, **options: Any) -> str:
    """Run virsh, and return its output. The timeout ``seconds`` scales with TIMEOUTS/LIBVIRT."""
    options["seconds"] = seconds and round(seconds * timeout_factors.FACTORS["libvirt"])
    connection = ("--connect=qemu:///system", "--keepalive-interval=0")
    return await programs.run("virsh", "--quiet", *connection, *arguments, **options)


def _unavailable(error: Exception) -> Unavailable:
    """Return the error that libvirt does not answer, with the cause and its likely fix."""
    if re.search("Permission denied|authentication|access denied", str(error)):
        fix = "sudo usermod -aG libvirt oneadmin && sudo loginctl terminate-user oneadmin"
    else:
        fix = f"sudo systemctl restart {daemon_unit()}"
    return Unavailable(f"libvirt does not answer ({_reason(error)}). Run on the host: {fix}")


def _reason(error: Exception) -> str:
    """Return virsh's error without its first line, which only repeats the command."""
    return re.sub(r"^error: ([Ff]ailed to .*? error: )?", "", str(error))
