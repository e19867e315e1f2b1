"""A lab's LAN: a bridge in its own network namespace, where Docker's firewall does not see it."""

from dataclasses import dataclass
from pathlib import Path

from lab.hostlab import processes
from lab.hostlab.processes import LabError, run, succeeds

UPLINK = "frontend"


def address(lan: int, number: int) -> str:
    """This machine is number 1, nodeN is 10+N, and guests have 100 and more."""
    return f"10.213.{lan}.{number}"


@dataclass(frozen=True)
class Switch:
    pid_file: Path

    def start(self) -> int:
        """Start it and connect this machine; returns the LAN's number, the first that is free."""
        processes.start(self.pid_file, "unshare", "--net", "sleep", "infinity")
        run(*self._link("add", "lan", "up", "type", "bridge"))
        for lan in range(256):
            if self.attach(lan):
                return lan
        raise LabError("cannot create a network card for the lab: modprobe veth")

    def attach(self, lan: int) -> bool:
        """Connect the caller's network namespace, unless it has a LAN with this number."""
        card, mac = f"hostlab{lan}", f"02:10:00:00:{lan:02x}:00"
        peer = ("peer", "name", UPLINK, "netns", self._pid)
        if succeeds("ip", "link", "show", card):
            return False
        self.remove(UPLINK)
        if not succeeds("ip", "link", "add", card, "address", mac, "type", "veth", *peer):
            return False
        run(*self._link("set", UPLINK, "master", "lan", "up"))
        run("ip", "address", "add", f"{address(lan, 1)}/24", "dev", card)
        run("ip", "link", "set", card, "up")
        return True

    def is_running(self) -> bool:
        return processes.pid_of(self.pid_file) != 0

    def stop(self) -> None:
        self.remove(UPLINK)  # the kernel would, but some time later
        processes.stop(self.pid_file)

    def connect(self, port: str, pid: int, card: str, mac: str) -> None:
        """Bring a port up. Its other end is a card in the network namespace of a process."""
        if not succeeds(*self._link("show", port)):
            peer = ("peer", "name", card, "address", mac, "netns", pid)
            run(*self._link("add", port, "type", "veth", *peer))
        run(*self._link("set", port, "master", "lan", "up"))

    def disconnect(self, port: str) -> None:
        run(*self._link("set", port, "down"))

    def remove(self, port: str) -> None:
        if self.is_running():
            succeeds(*self._link("delete", port))

    @property
    def _pid(self) -> int:
        return int(self.pid_file.read_text())

    def _link(self, *arguments: object) -> tuple[object, ...]:
        return ("nsenter", "--net", "-t", self._pid, "ip", "link", *arguments)
