"""A zone of three servers on this machine, and what one sees of them from outside."""

import json
import subprocess
import sys
import tempfile
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, NamedTuple

type Server = "dict[str, Any]"


class Zone(NamedTuple):
    """Its servers as zone.json has them, and oneadmin's session."""

    servers: list[Server]
    session: str

    def leader(self) -> Server:
        return next(server for server in self.servers if status(server)["state"] == "leader")


@contextmanager
def running() -> Iterator[Zone]:
    """A zone as ``oned zone up`` makes it, until this ends."""
    with tempfile.TemporaryDirectory(prefix="hostile-") as directory:
        command = [sys.executable, "-m", "oned", "zone"]
        place = ["--dir", directory]
        try:
            subprocess.run([*command, "up", *place], check=True, stdout=subprocess.DEVNULL)
            servers = json.loads(Path(directory, "zone.json").read_text())["servers"]
            yield Zone(servers, Path(directory, "one_auth").read_text().strip())
        finally:
            subprocess.run([*command, "down", *place], check=False, stdout=subprocess.DEVNULL)


def _read(server: Server, path: str) -> bytes:
    with urllib.request.urlopen(f"{server['admin_endpoint']}{path}", timeout=30) as answer:
        read: bytes = answer.read()
        return read


def status(server: Server) -> dict[str, Any]:
    found: dict[str, Any] = json.loads(_read(server, "/status"))
    return found


def lateness(server: Server) -> dict[float, int]:
    """How often the event loop was late by at most so many seconds, since the server started."""
    lines = _read(server, "/metrics").decode().splitlines()
    counts = [line.split() for line in lines if line.startswith("oned_loop_late_seconds_bucket")]
    return {float(label.split('"')[1]): int(float(count)) for label, count in counts}


def latest(since: dict[float, int], now: dict[float, int]) -> float:
    """Return the largest event loop lag between two ``lateness`` samples, as a bucket."""
    counts = {seconds: now[seconds] - since.get(seconds, 0) for seconds in now}
    return min(seconds for seconds, count in counts.items() if count == max(counts.values()))


def peak_memory(server: Server) -> int:
    """Return a server's peak resident memory, in bytes."""
    lines = Path(f"/proc/{server['pid']}/status").read_text().splitlines()
    (line,) = [line for line in lines if line.startswith("VmHWM:")]
    return int(line.split()[1]) * 1024
