"""Reads the facts for a check of the host's configuration.

A ``require_`` method raises ``Failed`` or ``Unavailable``, with the fix, if the host lacks
something.
"""

from __future__ import annotations

import asyncio
import grp
import os
import pwd
import socket
import stat
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import cache
from glob import glob
from pathlib import Path

from oned.agent import timeout_factors
from oned.agent.errors import Failed, Unavailable
from oned.agent.execution.mounts import SHARED_MARKER
from oned.agent.facets.health import Account, Directory, Health, Libvirt, Setup
from oned.agent.findings.setup import QEMU_CONF
from oned.agent.formats import mount_table
from oned.agent.linux import (
    bridges,
    fence_agents,
    files,
    guest_support,
    libvirt,
    migration_tunnel,
    packet_filter,
    probes,
    programs,
    remote,
    switch_filter,
    uefi,
    volumes,
)
from oned.agent.protocol.checks import Stamp, Trial

_SECONDS = 30
_STDIN = "/proc/self/fd/0"
_GUEST_RULES = (
    "/etc/apparmor.d/abstractions/libvirt-qemu",
    "/etc/apparmor.d/abstractions/libvirt-qemu.d/*",
    "/etc/apparmor.d/local/abstractions/libvirt-qemu",
    "/etc/apparmor.d/libvirt/TEMPLATE.qemu",
)
_TOOLS: dict[str, Callable[[], Awaitable[str | None]]] = {
    "ip": bridges.require_links,
    "ovs-vsctl": bridges.require_switch,
    "ovs-ofctl": switch_filter.require,
    "nft": packet_filter.require,
}


class _Health:
    async def account(self) -> Account:
        """Return the user and groups that the agent runs as."""
        return await asyncio.to_thread(_account)

    async def setup(self) -> Setup:
        """Return how the host is installed: its account, libvirt, AppArmor and firmware."""
        daemon = None
        with suppress(Unavailable):  # The report says why.
            answers = libvirt.query("capabilities"), libvirt.query("version", "--daemon")
            daemon = Libvirt(*await asyncio.gather(*answers), libvirt.daemon_unit())
        paths = sorted(path for pattern in _GUEST_RULES for path in glob(pattern))
        return Setup(
            account=await self.account(),
            hostname=socket.gethostname(),
            libvirt=daemon,
            qemu_conf=_text(QEMU_CONF),
            has_apparmor=self.has_apparmor(),
            guest_rules={it: _text(it) or "" for it in paths},
            is_etc_closed=not os.access(os.path.dirname(QEMU_CONF), os.X_OK),
            firmware=guest_support.firmware(),
            is_selinux_enforcing=_text("/sys/fs/selinux/enforce") == "1",
        )

    async def version(self, program: str, option: str = "--version") -> str:
        """Return the first line of what a program prints for ``option``; "" if it is missing.

        If the program fails, return its error message.
        """
        if not programs.is_installed(program):
            return ""
        try:  # Without setpriv, which may be the program that is too old.
            output = await programs.run(program, option, outlives_agent=True)
        except programs.ProgramFailed as error:
            output = str(error)
        return output.partition("\n")[0]

    def has_apparmor(self) -> bool:
        return os.path.isdir("/sys/kernel/security/apparmor")

    async def directory(self, path: str) -> Directory:
        """Return the facts about access to a directory, or to its nearest existing parent."""
        return await files.in_thread(inspect_directory, path)

    async def linked(self, location: str) -> list[str]:
        """Return the real path of the datastores' directory, and those of its entries."""
        return await files.in_thread(probes.places, location)

    async def stamp(self, path: str) -> Stamp:
        """Return a directory's change time, and whether it is mounted or marked as shared.

        The leader compares these to tell whether hosts share the directory.
        """
        is_mounted = await files.exists(f"{path}/{SHARED_MARKER}")
        is_mounted = is_mounted or await volumes.facet().is_mounted(path)
        return Stamp(number=await files.in_thread(_changed_us, path), is_mounted=is_mounted)

    async def require_program(self, program: str) -> None:
        programs.find(program)

    async def require_tool(self, program: str) -> str | None:
        """Check that the agent can use a network tool as root; return what was left unchecked."""
        programs.find(program)
        return await _TOOLS[program]()

    async def require_domain(self, trial: Trial) -> None:
        """Raise ``Failed`` unless libvirt can derive QEMU's command line from a domain."""
        xml = await uefi.facet().for_libvirt(trial["xml"])
        await libvirt.change("domxml-to-native", "qemu-argv", _STDIN, text=xml, seconds=_SECONDS)
        if trial["validate"]:
            # The test driver stores nothing. It knows no real domain, but applies the schema first.
            command = "virsh", "--quiet", "--connect=test:///default", "define", "--validate"
            try:
                await programs.run(*command, _STDIN, text=xml, seconds=_SECONDS)
            except programs.ProgramFailed as error:
                if "failed to validate" in str(error):
                    raise Failed(str(error).rpartition("error: ")[2]) from None

    async def require_qemu_protocol(self, protocol: str) -> None:
        """Raise ``Failed`` if qemu-img does not know a storage protocol, such as ``rbd``."""
        try:  # A name without a volume connects to nothing.
            await programs.run("qemu-img", "info", f"{protocol}:", seconds=_SECONDS)
        except programs.ProgramFailed as error:
            if "Unknown protocol" in str(error):
                install = programs.install_command("qemu-block-extra", f"qemu-kvm-block-{protocol}")
                raise Failed(f"QEMU lacks {protocol}. Run on the host: {install}") from None

    async def require_login(self, host: str) -> None:
        """Check that this host can log in to another by SSH. For this host itself, do nothing."""
        if await remote.is_remote(host):
            await remote.run(host, "true", seconds=_SECONDS * timeout_factors.longest())

    async def require_fence_agent(self, agent: str) -> None:
        fence_agents.find(agent)

    firewall = staticmethod(packet_filter.firewall)
    is_powered_on = staticmethod(fence_agents.is_powered_on)

    async def require_tunnel(self, host: str, address: str) -> None:
        await migration_tunnel.require(host, address, _SECONDS * timeout_factors.longest())


@cache
def facet() -> Health:
    """Return the implementation of this module's interface, for ``System.facet``."""
    return _Health()


def inspect_directory(path: str) -> Directory:
    """Return the facts about access to a directory, or to its nearest existing parent."""
    real = Path(os.path.realpath(files.nearest_existing(path)))
    mounts = mount_table.parse(volumes.read_mount_table())
    mount = mount_table.mount_of(mounts, str(real))
    on_nfs = [
        directory
        for directory in (real, *real.parents)
        if mount_table.mount_of(mounts, str(directory)).kind in ("nfs", "nfs4")
    ]
    return Directory(
        is_writable=os.access(real, os.W_OK | os.X_OK),
        read_only_mount=(mount.point or "/") if "ro" in mount.options else "",
        closed=[
            str(directory) for directory in on_nfs if not directory.stat().st_mode & stat.S_IXOTH
        ],
    )


def _changed_us(path: str) -> int:
    """Return a directory's ctime in microseconds, or 0 if it is missing.

    The directory is opened, which makes NFS fetch its attributes again.
    """
    try:
        descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
    except (FileNotFoundError, NotADirectoryError):
        return 0
    try:
        return os.fstat(descriptor).st_ctime_ns // 1000
    finally:
        os.close(descriptor)


def _account() -> Account:
    """Return this process's user, with its groups now and at its next login."""
    user = pwd.getpwuid(os.getuid())
    return Account(
        name=user.pw_name,
        group=_group(user.pw_gid),
        uid=user.pw_uid,
        gid=user.pw_gid,
        groups=frozenset(map(_group, (os.getgid(), *os.getgroups()))),
        next_groups=frozenset(map(_group, os.getgrouplist(user.pw_name, user.pw_gid))),
    )


def _group(gid: int) -> str:
    """Return a group's name, or ``+GID`` if it has none."""
    with suppress(KeyError):
        return grp.getgrgid(gid).gr_name
    return f"+{gid}"


def _text(path: str) -> str | None:
    """Return a file's text, or None if it cannot be read."""
    with suppress(OSError):
        return Path(path).read_text("utf-8", "replace")
    return None
