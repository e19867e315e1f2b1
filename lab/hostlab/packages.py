"""The Debian packages that the lab needs. Hosts of its release run the machine's programs."""

import os
import platform

from lab import apt
from lab.goprograms import NotBuilt
from lab.hostlab import releases
from lab.hostlab.processes import run

FOR_HOSTS = (
    *("qemu-system-x86", "qemu-utils", "libvirt-daemon-system", "libvirt-clients", "python3"),
    *("openssh-server", "openssh-client", "sudo", "iproute2", "iptables", "nftables", "procps"),
    # for gateways
    *("dnsmasq-base", "keepalived", "conntrack"),
    # to unpack images
    "zstd",
    # for backup datastores
    *("restic", "rsync"),
    # to fence hosts
    *("fence-agents", "ipmitool"),
    # for the rules of an OpenNebula whose guests are adopted
    *("ipset", "iputils-ping"),
)
FOR_UEFI = ("ovmf", "swtpm-tools", "qemu-system-arm", "qemu-efi-aarch64")
PACKAGES = (
    *FOR_HOSTS,
    # for the hosts' management controllers
    "openipmi",
    # to read context CDs in tests
    "genisoimage",
    # to test gateways
    "isc-dhcp-client",
    # to build the guests
    *("busybox-static", "cpio", "fdisk", "mtools", "syslinux", "e2fsprogs", "xz-utils"),
    *("gcc", "make"),
    # for the tutorial
    "curl",
)


def unsupported() -> str | None:
    """Why this machine cannot have a lab."""
    if (platform.system(), platform.machine()) != ("Linux", "x86_64") or (
        platform.freedesktop_os_release().get("VERSION_CODENAME")
        != releases.SUITES[releases.MACHINE]
    ):
        return "the host lab needs Debian 12 on x86-64; a virtual machine will do"
    return "the host lab needs root: sudo -E make ..." if os.geteuid() != 0 else None


def require() -> None:
    """Raise NotBuilt unless a lab can start."""
    if reason := unsupported():
        raise NotBuilt(reason)
    if absent := missing(PACKAGES):
        raise NotBuilt(f"the host lab needs {', '.join(absent)}: python -m lab.hostlab prepare")


def install(*more: str) -> None:
    """Install what is missing."""
    apt.install(missing((*PACKAGES, *more)))


def missing(wanted: tuple[str, ...]) -> list[str]:
    lines = run("dpkg-query", "-Wf", "${Package} ${db:Status-Status}\n").splitlines()
    return [package for package in wanted if f"{package} installed" not in lines]
