"""A real iSCSI target with two portals on a lab's LAN. Only full hosts have an initiator."""

import shutil
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from lab.goprograms import NotBuilt
from lab.hostlab import full_hosts, packages, processes
from lab.hostlab.lab import SOURCE, Host, Lab
from lab.hostlab.lvm import EARLIER
from lab.hostlab.processes import run, succeeds
from lab.processes import wait_until

PACKAGES = ("tgt",)
STEPS = "lvm.md#Connect an iSCSI SAN"
LUN_MB = 512
_EXAMPLES = ("192.0.2.1", "198.51.100.1")
_IQN = "iqn.2001-04.test.lab"
_DISCONNECT = """
udevadm settle; dmsetup remove_all
iscsiadm -m node --logout; iscsiadm -m node -o delete
systemctl disable --now multipathd.socket multipathd open-iscsi iscsid
dmsetup remove_all --force
rm -rf /etc/multipath
"""


class Iscsi:
    """tgt in a network namespace. It is removed with the lab."""

    def __init__(self, lab: Lab) -> None:
        self.portals = (lab.address(5), lab.address(6))
        self._lab, self._disk = lab, lab.folder / "iscsi"
        self._pid_file = self._disk.with_suffix(".pid")

    def start(self, luns: int) -> None:
        """Start it with new LUNs, and connect the hosts as the manual says."""
        if missing := packages.missing(PACKAGES):
            command = "python -m lab.hostlab prepare-iscsi"
            raise NotBuilt(f"iSCSI needs {', '.join(missing)}: {command}")
        if self._disk.exists():
            self.remove()
        self._disk.mkdir()
        processes.start(self._pid_file, SOURCE / "iscsi-target", *self.portals)
        pid = processes.pid_of(self._pid_file)
        self._lab.switch.connect("iscsi", pid, "eth0", "02:10:ce:00:00:03")
        wait_until(lambda: succeeds(*self._tgtadm("target", "show")), "started: tgtd", 120)
        run(*self._tgtadm("target", "new"), "--tid=1", f"--targetname={_IQN}:san")
        run(*self._tgtadm("target", "bind"), "--tid=1", "--initiator-address=ALL")
        for _ in range(luns):
            self.add_lun()
        with ThreadPoolExecutor() as pool:
            list(pool.map(self._connect, self._lab.hosts))

    def add_lun(self) -> str:
        """Add one with a former tenant's data, and return its ``device``. No host rescans."""
        number = len(list(self._disk.iterdir())) + 1
        with (file := self._disk / f"lun{number}").open("wb") as disk:
            disk.writelines(EARLIER * (1 << 20) for _ in range(LUN_MB))
        run(*self._tgtadm("logicalunit", "new"), "--tid=1", f"--lun={number}", "-b", file)
        return self.device(number)

    def device(self, number: int) -> str:
        """The multipath device of a LUN, which is named after the WWID that tgt gives it."""
        return f"/dev/mapper/360000000000000000e0000000001{number:04x}"

    def paths(self, host: Host) -> list[str]:
        """The state of each path that is part of a multipath device: active or failed."""
        listed = host.run("multipathd", "show", "paths", "raw", "format", "%t", user="root")
        return sorted(it for it in listed.split() if it != "undef")

    @contextmanager
    def cut(self, host: Host, portal: str) -> Iterator[None]:
        """Drop the packets between a host and one portal, as a broken switch does."""
        rule = ("INPUT", "-s", host.address, "-d", portal, "-j", "DROP")
        run(*self._inside("iptables", "-A", *rule))
        try:
            yield
        finally:
            run(*self._inside("iptables", "-D", *rule))

    def remove(self) -> None:
        """End the hosts' guests, disconnect the hosts, and delete it with its LUNs."""
        script = f"virsh -q list --name | xargs -rn1 virsh destroy{_DISCONNECT}"
        with ThreadPoolExecutor() as pool:
            hosts = (it for it in self._lab.hosts if it.has_power())
            list(pool.map(lambda host: host.run("sh", "-c", script, user="root"), hosts))
        self._lab.switch.remove("iscsi")
        processes.stop(self._pid_file)
        shutil.rmtree(self._disk)

    def _connect(self, host: Host) -> None:
        # The package has named the initiator in the disk that all hosts begin with.
        host.write("/etc/iscsi/initiatorname.iscsi", f"InitiatorName={_IQN}:{host.name}\n")
        full_hosts.follow(host, STEPS, dict(zip(_EXAMPLES, self.portals, strict=True)))

    def _tgtadm(self, mode: str, operation: str) -> tuple[object, ...]:
        return self._inside("tgtadm", "--lld=iscsi", f"--mode={mode}", f"--op={operation}")

    def _inside(self, *command: str) -> tuple[object, ...]:
        return ("nsenter", "--net", "--mount", "-t", processes.pid_of(self._pid_file), *command)
