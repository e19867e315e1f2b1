"""The host interface that gathers facts for a check of the host. Nothing here changes the host.

A ``require_`` method raises ``Failed`` or ``Unavailable``, with the fix, if the host lacks
something.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple, Protocol

from oned.agent.formats.nft_listing import Table
from oned.agent.protocol.checks import FenceDevice, Stamp, Trial
from oned.agent.system import Facet


class Account(NamedTuple):
    """The agent's user. ``next_groups`` are those that its next login gets."""

    name: str
    group: str
    uid: int
    gid: int
    groups: frozenset[str]
    next_groups: frozenset[str]


class Libvirt(NamedTuple):
    """The output of ``virsh capabilities`` and ``virsh version --daemon``, and its systemd unit."""

    capabilities: str
    versions: str
    unit: str


class Setup(NamedTuple):
    """How the host is installed.

    Attributes:
        libvirt: None if it does not answer.
        qemu_conf: its text; None if the agent may not read it.
        guest_rules: the files of AppArmor rules for all guests, by path.
        is_etc_closed: the agent may not enter the directory of qemu.conf, as on RHEL.
        firmware: the machine families of each UEFI firmware.
        is_selinux_enforcing: SELinux denies what its policy does not allow.
    """

    account: Account
    hostname: str
    libvirt: Libvirt | None
    qemu_conf: str | None
    has_apparmor: bool
    guest_rules: Mapping[str, str]
    is_etc_closed: bool = False
    firmware: Mapping[str, list[str]] = {}
    is_selinux_enforcing: bool = False


class Directory(NamedTuple):
    """A directory, or its nearest parent if it is missing.

    Attributes:
        read_only_mount: its mount point, if that is mounted read-only.
        closed: the directories on NFS on the way to it that others may not enter.
    """

    is_writable: bool
    read_only_mount: str
    closed: Sequence[str]


class Firewall(NamedTuple):
    """The nftables tables that are not ours, and the IP versions whose bridged packets they
    filter.
    """

    tables: Mapping[str, Table]
    bridged_versions: frozenset[int]


class Health(Protocol):
    """Reads and tests the host's configuration."""

    async def account(self) -> Account:
        """Return the user and groups that the agent runs as."""

    async def setup(self) -> Setup:
        """Return how the host is installed: its account, libvirt, AppArmor and firmware."""

    async def version(self, program: str, option: str = "--version") -> str:
        """Return the first line of what a program prints for ``option``; "" if it is missing."""

    def has_apparmor(self) -> bool: ...

    async def directory(self, path: str) -> Directory:
        """Return the facts about access to a directory, or to its nearest existing parent."""

    async def linked(self, location: str) -> list[str]:
        """Return the real path of the datastores' directory, and those of its entries."""

    async def stamp(self, path: str) -> Stamp:
        """Return a directory's change time and whether it is mounted.

        The leader compares these to tell whether hosts share the directory.
        """

    async def require_program(self, program: str) -> None: ...

    async def require_tool(self, program: str) -> str | None:
        """Check that the agent can use a network tool as root, with commands that change nothing.

        Returns what could not be checked, if anything.
        """

    async def require_domain(self, trial: Trial) -> None:
        """Check that libvirt accepts a domain, without starting it."""

    async def firewall(self) -> Firewall:
        """Return the host's nftables tables, except OneZone's, and the IP versions that they filter
        on bridges.

        Raises ``Failed`` if the agent may not run nft.
        """

    async def require_qemu_protocol(self, protocol: str) -> None:
        """Check that QEMU supports a storage protocol, such as ``rbd``."""

    async def require_login(self, host: str) -> None:
        """Check that this host can log in to another by SSH. For this host itself, do nothing."""

    async def require_fence_agent(self, agent: str) -> None: ...

    async def is_powered_on(self, device: FenceDevice) -> bool:
        """Ask a fence device for its status, and return True if the power is on."""

    async def require_tunnel(self, host: str, address: str) -> None:
        """Check that another host forwards connections by SSH, at ``address`` unless that is ""."""


HEALTH = Facet[Health]("health")
