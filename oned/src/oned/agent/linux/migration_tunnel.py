"""Carries a live migration's memory and disks through SSH.

Both QEMUs use TCP on loopback. AppArmor would deny them a Unix socket, and QEMU's own TLS needs
certificates that only root can install.
"""

from __future__ import annotations

import re
import secrets
import shlex
from ipaddress import IPv4Address
from typing import NamedTuple

from oned.agent import timeout_factors
from oned.agent.errors import Failed
from oned.agent.linux import programs, remote

PORTS = range(61000, 65536)
"""Above those that Linux gives to outgoing connections."""

_ALIVE_SECONDS = 20
"""ssh ends after three such periods without an answer, even during the login or without an agent.

An agent gives up a stalled migration sooner, with a better message.
"""
_LIST_SOCKETS = ("sh", "-c", "cat /proc/net/tcp*")
_OPTIONS = (
    *("-N", "-oExitOnForwardFailure=yes", "-oClearAllForwardings=no", "-oCompression=no"),
    "-oCiphers=^aes128-gcm@openssh.com",  # the fastest on CPUs with AES
    *("-oPermitLocalCommand=yes", "-oLocalCommand=echo $PPID"),  # ssh's ID, once it listens
)
# SIGKILL, because on a dead link ssh would wait to say goodbye. The shell's report of it is hidden.
_AROUND = """tunnel=$1; shift; exec 3<&0 4>&2 2>/dev/null
eval "exec $tunnel" </dev/null 2>&4 | {
    read -r pid || exit 255
    "$@" <&3 2>&4; status=$?
    kill -KILL "$pid"; exit $status
}"""


class Tunnel(NamedTuple):
    """A loopback address and two ports, which are the same on the source and the target."""

    loopback: str
    memory_port: int
    disks_port: int

    def virsh_options(self, *, has_disks: bool) -> list[str]:
        """Return the options that make ``virsh migrate`` use this tunnel."""
        return [
            f"--migrateuri=tcp://{self.loopback}:{self.memory_port}",
            f"--listen-address={self.loopback}",
            *([f"--disks-port={self.disks_port}"] if has_disks else []),
        ]

    def around(self, host: str, address: str) -> list[str]:
        """Return a command prefix that keeps the tunnel to ``host`` open while the rest runs.

        The tunnel does not depend on the agent. With an ``address``, ssh connects to that, and
        still demands the key of ``host``.
        """
        ends = (f"{self.loopback}:{port}" for port in (self.memory_port, self.disks_port))
        seconds = round(_ALIVE_SECONDS * timeout_factors.longest())
        ssh = [programs.find("ssh"), f"-oServerAliveInterval={seconds}", *_OPTIONS, *remote.OPTIONS]
        ssh += (f"-L{it}:{it}" for it in ends)
        return ["sh", "-c", _AROUND, "sh", shlex.join([*ssh, *_destination(host, address)])]


async def choose(host: str, seconds: float) -> Tunnel:
    """Return a tunnel whose ports are free here and on ``host``, which has ``seconds`` to answer.

    Address and ports are random, so that migrations that begin together do not collide.
    """
    here = await programs.run(*_LIST_SOCKETS)
    there = await remote.run(host, *_LIST_SOCKETS, seconds=seconds)
    loopback = IPv4Address("127.1.0.0") + secrets.randbelow(1 << 23)
    return Tunnel(str(loopback), *free_ports(here + there))


async def require(host: str, address: str, seconds: float) -> None:
    """Raise ``Failed`` if ``host`` forbids forwarding, or cannot be reached at ``address``.

    A failed login under its name is left to the check of logins.
    """
    unused = "-W127.0.0.1:1"  # A refused connection shows that sshd has tried.
    options = ("-oLogLevel=INFO", *remote.OPTIONS, unused)  # A lower level hides the reason.
    try:
        await programs.run("ssh", *options, *_destination(host, address), seconds=seconds)
    except programs.ProgramFailed as error:
        if "administratively prohibited" in str(error):
            raise Failed(
                f"sshd on {host} forbids TCP forwarding. Set AllowTcpForwarding local for oneadmin"
            ) from error
        if address and "open failed" not in str(error):
            raise Failed(f"Check the MIGRATION_ADDRESS of {host}, {address}: {error}") from error


def _destination(host: str, address: str) -> list[str]:
    """Return ssh's last arguments, which lead to ``host``, by way of any ``address``."""
    detour = [f"-oHostName={address}", f"-oHostKeyAlias={host}"] if address else []
    return [*detour, "--", host]


def free_ports(sockets: str) -> list[int]:
    """Return two random ``PORTS`` that no socket in the text of /proc/net/tcp is bound to."""
    used = {int(port, 16) for port in re.findall(r"\d+: [0-9A-F]+:([0-9A-F]{4}) ", sockets)}
    try:
        return secrets.SystemRandom().sample([it for it in PORTS if it not in used], 2)
    except ValueError:
        raise Failed(f"No TCP port from {PORTS.start} up is free on both hosts") from None
