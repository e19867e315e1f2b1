"""Machines on one network, as far as addresses, files and names can tell.

A host has its own network card, files and name. Its `/etc` and `/var` begin as this machine's, and
what it changes there is in its folder, from which it boots again. Nothing has a name outside of the
lab, so that labs run beside each other, and all of one ends with the process that made it.
"""

import os
import re
import subprocess
import threading
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import TextIO

CARD = "eth0"

BOOT = """
set -e
cd "$1"
mkdir -p etc var work/etc work/var one/etc one/var/lib one/var/log
for each in etc var; do
    mount -t overlay -o "lowerdir=/$each,upperdir=$1/$each,workdir=$1/work/$each" overlay "/$each"
done
for each in etc var/lib var/log; do
    mkdir -p "/$each/one"
    mount --bind "one/$each" "/$each/one"
done
mount -t tmpfs -o mode=755 tmpfs /run
mount -t sysfs sysfs /sys
hostname "$2"
ip link set lo up
echo ready
exec sleep infinity
"""

SWITCH = "ip link add lan up type bridge; echo ready; exec sleep infinity"


def unavailable() -> str | None:
    """Why there can be no lab here, or None."""
    if os.geteuid() != 0:
        return "not root"
    command = ["unshare", "--net", "--mount", "--uts", "true"]
    return subprocess.run(command, capture_output=True, text=True, check=False).stderr or None


def wait_until(condition: Callable[[], object], what: str, seconds: float = 90) -> None:
    """Return once it holds; fail after a time."""
    deadline = time.monotonic() + seconds
    looked = time.monotonic()
    while not condition():
        now = time.monotonic()
        assert now < deadline, f"not within {seconds:g} s: {what}"
        time.sleep(max(0.05, now - looked))  # a costly look would slow down what it waits for
        looked = time.monotonic()


class Machine:
    """Namespaces, and the processes that were started in them."""

    def __init__(self, kinds: Sequence[str], script: str, *arguments: object) -> None:
        self._inside: list[str] = []
        self._processes: list[subprocess.Popen[str]] = []
        holder = self.start("unshare", *kinds, "sh", "-c", script, "sh", *arguments)
        assert holder.stdout is not None
        assert holder.stdout.readline() == "ready\n"
        self.pid = holder.pid
        self._inside = ["nsenter", "-t", str(holder.pid), *kinds]

    def start(self, *words: object, **environment: str) -> subprocess.Popen[str]:
        """Start a program, which ends with the machine or with this process at the latest."""
        process = subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", *self._inside, *map(str, words)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            bufsize=1,
            env=os.environ | environment,
        )
        self._processes.append(process)
        return process

    def run(self, *words: object) -> str:
        """What a program prints."""
        command = [*self._inside, *map(str, words)]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        assert done.returncode == 0, f"{' '.join(command)}: {done.stdout}{done.stderr}"
        return done.stdout

    def end(self) -> None:
        """End all that was started, and with it the namespaces."""
        for process in self._processes:
            process.kill()
            process.communicate()


class Lab:
    """Hosts on one switch.

    Attributes:
        hosts: by name.
        subnet: its first three numbers.
        switch: the machine that all cables lead to.
        moves: when an address came to a host or left it: moment, host, address, whether it came.
    """

    def __init__(self, folder: Path, subnet: str = "192.168.150") -> None:
        self._folder = folder
        self.subnet = subnet
        self.switch = Machine(["--net"], SWITCH)
        self.hosts: dict[str, Machine] = {}
        self._watches: dict[str, threading.Thread] = {}
        self.moves: list[tuple[float, str, str, bool]] = []

    def boot(self, name: str) -> Machine:
        """Switch a host on, with the files that it had."""
        folder = self.folder(name)
        folder.mkdir(exist_ok=True)
        host = Machine(["--net", "--mount", "--uts"], BOOT, folder, name)
        self.connect(name, host)
        return host

    def connect(self, name: str, host: Machine) -> None:
        """Give a host its network card and address, and put its cable into the switch."""
        if name in self.hosts:  # the kernel removes the card of a host that is off when it likes
            self._watches[name].join()
            self.switch.run("sh", "-c", f"ip link delete {name} 2> /dev/null || true")
        self.hosts[name] = host
        # A card keeps its hardware address: others look for the old one for half a minute.
        hardware = f"02:00:00:00:00:{list(self.hosts).index(name) + 1:02x}"
        card = ("peer", "name", CARD, "address", hardware, "netns", host.pid)
        self.switch.run("ip", "link", "add", "name", name, "type", "veth", *card)
        self.switch.run("ip", "link", "set", "dev", name, "master", "lan", "up")
        watch = host.start("ip", "-o", "monitor", "address").stdout
        assert watch is not None
        lines = os.fdopen(os.dup(watch.fileno()))  # the host closes its own when it ends
        self._watches[name] = threading.Thread(target=self._watch, args=(name, lines), daemon=True)
        self._watches[name].start()
        host.run("ip", "address", "add", f"{self.address(name)}/24", "dev", CARD)
        host.run("ip", "link", "set", CARD, "up")

    def folder(self, name: str) -> Path:
        """A host's files; `/etc/one` is `one/etc` there, `/var/lib/one` is `one/var/lib`."""
        return self._folder / name

    def address(self, name: str) -> str:
        """A host's own address."""
        return f"{self.subnet}.{list(self.hosts).index(name) + 1}"

    def plug(self, name: str, *, connected: bool) -> None:
        """Put a host's cable in, or pull it out."""
        self.switch.run("ip", "link", "set", "dev", name, "up" if connected else "down")

    def holders(self, address: str) -> set[str]:
        """The hosts that have an address now."""
        found: set[str] = set()
        for _, name, moved, came in list(self.moves):
            if moved == address:
                (found.add if came else found.discard)(name)
        return found

    def has(self, name: str, address: str) -> bool:
        """Whether a host has an address, given with or without the length of its prefix."""
        return name in self.holders(address.split("/", maxsplit=1)[0])

    def end(self) -> None:
        """End all hosts."""
        for machine in (*self.hosts.values(), self.switch):
            machine.end()

    def _watch(self, name: str, lines: TextIO) -> None:
        held: set[str] = set()
        with lines:
            for line in lines:
                came = not line.startswith("Deleted")
                (address,) = re.findall(r" inet6? ([^/ ]+)", line)
                if came != (address in held):  # a renewal is no move
                    (held.add if came else held.discard)(address)
                    self.moves.append((time.monotonic(), name, address, came))
        self.moves.extend((time.monotonic(), name, address, False) for address in held)  # it is off
