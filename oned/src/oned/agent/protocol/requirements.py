"""Declares what a host needs: packages, an account, sudo rules and libvirt's settings.

``onehost prepare`` builds its script from these. ``onehost check`` and the agent's error messages
take from them what to verify, and the command that fixes it.
"""

from __future__ import annotations

from typing import NamedTuple

USER = "oneadmin"
USER_ID = 9869
"""The ID of the user and of its group, as in OpenNebula. Files on shared storage carry it."""
HOME = "/var/lib/one"


class Package(NamedTuple):
    """A package that a host needs, by its names for apt and for dnf.

    Attributes:
        programs: those of its programs that the agent runs.
        for_storage: a host that only stores images needs it too.
        machine: the ``uname -m`` of the hosts that need it; empty for all.
    """

    apt: str
    dnf: str
    programs: tuple[str, ...] = ()
    for_storage: bool = False
    machine: str = ""


PACKAGES = (
    Package("openssh-server", "openssh-server", for_storage=True),
    Package("openssh-client", "openssh-clients", ("ssh",), for_storage=True),
    Package("python3", "python3", for_storage=True),
    Package("tar", "tar", ("tar",), for_storage=True),
    Package("util-linux", "util-linux", ("setpriv", "prlimit"), for_storage=True),
    Package("qemu-utils", "qemu-img", ("qemu-img", "qemu-io", "qemu-nbd"), for_storage=True),
    Package("sudo", "sudo", ("sudo",)),
    Package("iproute2", "iproute", ("ip",)),
    Package("nftables", "nftables", ("nft",)),
    # None of these three starts a service: keepalived's waits for a configuration file.
    Package("dnsmasq-base", "dnsmasq", ("dnsmasq",)),
    Package("keepalived", "keepalived", ("keepalived",)),
    Package("conntrack", "conntrack-tools", ("conntrack",)),
    Package("libvirt-daemon-system", "libvirt-daemon-kvm"),
    Package("libvirt-clients", "libvirt-client"),
    Package("qemu-system-x86", "qemu-kvm-core", machine="x86_64"),
    Package("ovmf", "edk2-ovmf", machine="x86_64"),
    Package("qemu-system-arm", "qemu-kvm-core", machine="aarch64"),
    Package("qemu-efi-aarch64", "edk2-aarch64", machine="aarch64"),
)

GATEWAY_PROGRAMS = ("ip", "nft", "dnsmasq", "keepalived", "conntrack")
GATEWAYS = "GATEWAYS"
"""The host attribute that is YES if the host can run gateways, or else "NO: " and the reason."""

GROUPS = {"libvirt": ("kvm", "qemu"), "kvm": ("kvm",)}
"""The groups of the user, each with the VM_MADs that need it."""


class SudoRule(NamedTuple):
    """Commands that the user may run as root, and what for."""

    name: str
    commands: str
    purpose: str

    @property
    def path(self) -> str:
        return f"/etc/sudoers.d/{USER}-{self.name}"

    @property
    def line(self) -> str:
        return f"{USER} ALL=(root) NOPASSWD: {self.commands}"

    @property
    def fix(self) -> str:
        """The command with which an administrator adds the rule."""
        return f"echo '{self.line}' | sudo tee {self.path}"


SUDO_IP = SudoRule("ip", "/usr/sbin/ip link *, /usr/bin/ip link *", "bridges, VLANs and VXLANs")
SUDO_NFT = SudoRule("nft", "/usr/sbin/nft -f -, /usr/sbin/nft -c -f -", "security groups")
SUDO_OVS = SudoRule("ovs", "/usr/bin/ovs-vsctl -t 20 -- *", "Open vSwitch")
SUDO_OFCTL = SudoRule("ofctl", "/usr/bin/ovs-ofctl", "security groups on Open vSwitch")
KEEPER_ARGUMENTS = ("-BES", "-m", "oned.agent.linux.keeper")
SUDO_GATEWAYS = SudoRule(
    "gateways",
    ", ".join(
        f"{it}/python3 {' '.join(KEEPER_ARGUMENTS)}" for it in ("/usr/bin", "/usr/local/bin")
    ),
    "gateways, which like the group libvirt lets the user become root",
)
"""The keeper is part of the agent, whose files the user owns."""
SUDO_RULES = (SUDO_IP, SUDO_NFT, SUDO_OVS, SUDO_OFCTL, SUDO_GATEWAYS)

QEMU_CONF = "/etc/libvirt/qemu.conf"

BRIDGE_MODULE = "br_netfilter"
"""The kernel module that security groups need on Linux bridges."""

MAKE_PERMISSIVE = (
    "setenforce 0",
    "sed -i --follow-symlinks 's/^SELINUX=enforcing/SELINUX=permissive/' /etc/selinux/config",
)
"""The commands that stop SELinux from enforcing. There is no policy for a hypervisor's files."""
SELINUX_ENFORCES = (
    "SELinux is enforcing, and OneZone has no policy for it. In permissive mode, nothing confines a"
    " guest that escapes from QEMU. Run on the host: "
    + " && ".join(f"sudo {command}" for command in MAKE_PERMISSIVE)
)


def qemu_settings(user: str, group: str, uid: object, gid: object) -> dict[str, tuple[str, ...]]:
    """Return the values that each setting of qemu.conf may have, the recommended one first."""
    return {
        "user": (user, f"+{uid}"),
        "group": (group, f"+{gid}"),
        "dynamic_ownership": ("0",),
    }


def qemu_line(name: str, value: str) -> str:
    """Return the line of qemu.conf for a setting."""
    return f"{name} = {value}" if value.isdecimal() else f'{name} = "{value}"'
