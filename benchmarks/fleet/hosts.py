"""Starts the processes that serve the simulated hosts, and collects what happens on them."""

import json
import os
import subprocess
import sys
from collections import defaultdict
from collections.abc import Sequence
from ipaddress import IPv4Address
from pathlib import Path
from typing import Any, Literal

import asyncssh

from benchmarks.machine import ROOT
from lab.processes import BenchmarkError, cpu_seconds, free_ports
from oned.net.pki import ssh

PROCESSES = 3
_FIRST = IPv4Address("127.53.0.1")


class Hosts:
    """A host's name is its address. Call ``close`` to end the processes."""

    def __init__(self, count: int, checkout: Path = ROOT) -> None:
        """Serve the hosts with the agent of a source tree, which must be that of their zone."""
        self.names = [str(_FIRST + number) for number in range(count)]
        self._times: defaultdict[tuple[str, str], list[float]] = defaultdict(list)
        command = [sys.executable, "-m", "benchmarks.fleet.sshd"]
        variables, pipe = os.environ | {"PYTHONPATH": str(checkout / "oned/src")}, subprocess.PIPE
        self._processes = [
            subprocess.Popen(command, stdin=pipe, stdout=pipe, cwd=checkout, env=variables)
            for _ in range(PROCESSES)
        ]

    def listen(self, directory: Path) -> None:
        """Admit the zone whose SSH files are in ``directory``, and make the hosts known to it.

        As from ``ssh-keyscan``, each host has three known keys. It offers only the last.
        """
        (port,), key = free_ports(1, self.names[0]), (directory / ssh.PUBLIC_KEY).read_text()
        unused = [
            asyncssh.generate_private_key(kind).export_public_key().decode()
            for kind in ("ssh-rsa", "ecdsa-sha2-nistp256")
        ]
        shares = [["listen", self.names[at::PROCESSES], port, key] for at in range(PROCESSES)]
        lines = [
            f"[{name}]:{port} {it}" for name, own in self._ask(shares) for it in (*unused, own)
        ]
        (directory / ssh.KNOWN_HOSTS).write_text("".join(lines))
        (directory / ssh.CONFIG).write_text(f"Port {port}\n")

    def fail(self, fault: Literal["hang", "die"], names: Sequence[str]) -> None:
        """Silence hosts. The kernel of one that only hangs still answers."""
        self._ask([[fault, names]] * PROCESSES)

    def collect(self) -> None:
        """Fetch the new events, for ``times``."""
        for kind, name, time in self._ask([["events"]] * PROCESSES):
            self._times[kind, name].append(time)

    def times(self, kind: str, name: str, since: float) -> list[float]:
        """When a host saw a ``login``, sent a ``report``, or got an order with that action."""
        return [time for time in self._times[kind, name] if time >= since]

    def cpu_seconds(self) -> float:
        return cpu_seconds(process.pid for process in self._processes)

    def close(self) -> None:
        for process in self._processes:
            with process:
                process.kill()

    def _ask(self, commands: Sequence[object]) -> list[Any]:
        """Send each process its command, and join the answers."""
        answers = []
        for process, command in zip(self._processes, commands, strict=True):
            assert process.stdin is not None
            assert process.stdout is not None
            process.stdin.write(json.dumps(command).encode() + b"\n")
            process.stdin.flush()
            if not (line := process.stdout.readline()):
                raise BenchmarkError("a process with simulated hosts has ended")
            answers += json.loads(line)
        return answers
