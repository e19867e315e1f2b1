"""Real hypervisors on this machine, each with its own network, files, sshd and libvirtd."""

import argparse
import os
import sys
from pathlib import Path

from lab.hostlab import (
    bmc,
    ceph,
    full_hosts,
    guests,
    hosts,
    iscsi,
    nfs,
    openvswitch,
    packages,
    releases,
    stand_ins,
)
from lab.hostlab.lab import DEFAULT_FOLDER, Lab
from lab.processes import BenchmarkError

VERBS = {
    "prepare": "install the lab's packages and build its guests",
    "prepare-debian": "build the guest with Debian's initramfs and cloud-init",
    "prepare-full": "build the disk of full hosts",
    "prepare-ceph": "install the packages of Ceph",
    "ceph": "start a Ceph cluster, and print the attributes for its datastores",
    "prepare-nfs": "install an NFS server",
    "prepare-iscsi": "install an iSCSI target",
    "prepare-ovs": "install Open vSwitch",
    "prepare-uefi": "install UEFI firmware and swtpm, and build the guest for Secure Boot",
    "prepare-stand-ins": "unpack firewalld, and install Python 3.9, UEFI firmware and swtpm",
    "up": "start hosts; those that run are kept",
    "status": "list the hosts and their guests",
    "ssh": "log in to a host as oneadmin",
    "kill": "cut a host's power; its disk stays",
    "cut": "pull a host's network cables",
    "heal": "give a host power and network again",
    "bmc": "start a host's management controller, and print its FENCE_* attributes",
    "down": "remove everything, disks too",
}
_PACKAGES = {
    "prepare-ceph": ceph.PACKAGES,
    "prepare-nfs": nfs.PACKAGES,
    "prepare-iscsi": iscsi.PACKAGES,
    "prepare-ovs": openvswitch.PACKAGES,
}


def _arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m lab.hostlab", description=__doc__)
    parser.add_argument("--dir", type=Path, default=DEFAULT_FOLDER, help="the lab's folder")
    text = f"the hosts' release: 11 to 13, or 12,13 in turn (default: {releases.VARIABLE}, or 12)"
    parser.add_argument("--debian", default="", help=text)
    subparsers = parser.add_subparsers(dest="verb", required=True)
    verbs = {verb: subparsers.add_parser(verb, help=text) for verb, text in VERBS.items()}
    verbs["up"].add_argument("count", nargs="?", type=int, default=2)
    verbs["up"].add_argument("--full", action="store_true", help="machines with their own kernel")
    for verb in ("ssh", "kill", "cut", "heal", "bmc"):
        verbs[verb].add_argument("host")
    verbs["ssh"].add_argument("command", nargs=argparse.REMAINDER)
    return parser.parse_args()


def _status(lab: Lab) -> None:
    for host in lab.hosts:
        domains = [run.domain for run in host.runs() if run.is_running]
        print(
            host.name,
            host.address,
            f"debian-{host.debian}",
            "on" if host.has_power() else "off",
            *domains,
        )


def _prepare(verb: str, debian: tuple[int, ...]) -> None:
    match verb:
        case _ if reason := packages.unsupported():
            print(f"note: tests with virtual machines will be skipped: {reason}")
        case "prepare":
            packages.install()
            guests.build()
            guests.build(guests.DHCP_SOURCE, str(guests.folder(guests.SOURCE)))
            guests.build(guests.INSTALLER_SOURCE)
            guests.build(guests.WRITER_SOURCE)
            for release in debian:
                hosts.build(release)
        case "prepare-debian":
            packages.install("mmdebstrap")
            guests.build(guests.DEBIAN_SOURCE)
        case "prepare-full":
            packages.install("mmdebstrap")
            for release in debian:
                full_hosts.build(release)
        case "prepare-uefi":
            packages.install(*packages.FOR_UEFI)
            guests.build(guests.UEFI_SOURCE)
        case "prepare-stand-ins":
            packages.install(*stand_ins.PACKAGES, "ovmf", "swtpm-tools")
            stand_ins.prepare()
        case _:
            packages.install(*_PACKAGES[verb])


def main() -> None:
    arguments = _arguments()
    lab = Lab(arguments.dir)
    match arguments.verb:
        case verb if verb.startswith("prepare"):
            _prepare(verb, releases.chosen(arguments.debian))
        case "ceph":
            if not lab.hosts:
                sys.exit("error: start the hosts first: python -m lab.hostlab up")
            (cluster := ceph.Ceph(lab)).start()
            print(cluster.attributes)
        case "up":
            lab.up(arguments.count, full=arguments.full, debian=releases.chosen(arguments.debian))
            _status(lab)
        case "status":
            _status(lab)
        case "ssh":
            os.execvp("ssh", [*lab.host(arguments.host).ssh(), *arguments.command])
        case "bmc":
            print(bmc.start(lab, lab.host(arguments.host)), end="")
        case "down":
            lab.down()
        case fault:
            getattr(lab.host(arguments.host), fault)()


if __name__ == "__main__":
    try:
        main()
    except BenchmarkError as error:
        sys.exit(f"error: {error}")
