"""Linux bridges. One that is ready costs no process and needs no sudo."""

from __future__ import annotations

import os
import re

from oned.agent.errors import AgentError, Failed
from oned.agent.linux import programs
from oned.agent.protocol import Bridge

_INTERFACES = "/sys/class/net"
_IFF_UP = 1
_SUDO_SECONDS = 10
ALLOW_SUDO = (
    "echo 'oneadmin ALL=(root) NOPASSWD: /usr/sbin/ip, /usr/bin/ip'"
    " | sudo tee /etc/sudoers.d/oneadmin-ip"
)


def existing() -> list[str]:
    return [name for name in sorted(os.listdir(_INTERFACES)) if _has(name, "bridge")]


async def can_create() -> bool:
    try:
        await _ip("-V")
    except AgentError:
        return False
    return True


async def ensure(bridge: Bridge) -> None:
    """Each step is checked by itself: another boot may be at the same work, or was killed in it."""
    name, phydev = bridge["name"], bridge["phydev"]
    for interface in (name, phydev or name):
        if not re.fullmatch(r"\w[\w.-]{0,14}", interface, re.ASCII):
            raise Failed(f"{interface!r} is not a valid name for a network interface")
    joins = bool(phydev) and not _has(name, f"brif/{phydev}")
    if joins and (not _has(phydev) or _has(phydev, "master")):
        raise Failed(
            f"PHYDEV {phydev} is missing, or is in another bridge than {name}."
            " To see the interfaces, run on the host: ip link"
        )
    if not _has(name):
        try:
            await _ip("link", "add", "name", name, "type", "bridge")
        except Failed:
            if not _has(name):
                raise
    if not _has(name, "bridge"):
        raise Failed(f"{name} is not a Linux bridge. Set another BRIDGE with: onevnet update")
    if joins:
        await _ip("link", "set", "dev", phydev, "master", name, "up")
    if not _is_up(name):
        await _ip("link", "set", "dev", name, "up")


def _has(interface: str, attribute: str = "") -> bool:
    return os.path.exists(f"{_INTERFACES}/{interface}/{attribute}")


def _is_up(interface: str) -> bool:
    with open(f"{_INTERFACES}/{interface}/flags") as flags:
        return bool(int(flags.read(), 16) & _IFF_UP)


async def _ip(*arguments: str) -> None:
    try:
        await programs.run("sudo", "-n", "ip", *arguments, seconds=_SUDO_SECONDS)
    except programs.ProgramFailed as error:
        advice = f". To allow it, run on the host: {ALLOW_SUDO}" if "sudo" in str(error) else ""
        raise Failed(f"sudo ip {' '.join(arguments)} failed: {error}{advice}") from error
