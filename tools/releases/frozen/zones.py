"""Packs, unpacks and runs the directory of a local zone, with the code of any release.

An unpacked zone's processes see the time at which it was frozen, so that no certificate, token or
schedule has run out. Its ports are part of its log. They lie below those of all other tests.
"""

import json
import lzma
import os
import signal
import subprocess
import sys
import tarfile
import time
import tomllib
import xmlrpc.client
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from lab import history, processes
from lab.zonelab import trouble
from oned.cli.server.local_server import read_status
from tools.releases import xml_elements

FROZEN = history.ROOT / "tests" / "releases" / "frozen"
PRESENT = history.ROOT / "oned"
SECONDS = 120

_LAUNCHER = Path(__file__).with_name("launcher.py")
_PLACE, _HOME = "@DIRECTORY@", "@MACHINE_AND_INODE@"


class Zone:
    """The servers in a directory that ``oned zone up`` has made.

    Args:
        directory: the zone's.
        code: a release's folder ``oned``, with pyproject.toml and the source.
        variables: more environment variables for its servers and commands.
    """

    def __init__(
        self, directory: Path, code: Path = PRESENT, variables: Mapping[str, str] | None = None
    ) -> None:
        self.directory, self._code = directory, code
        self.variables = {"PYTHONPATH": str(code / "src"), **(variables or {})}
        self.hold = directory / "hold"
        self._running: dict[str, processes.Child] = {}

    @property
    def servers(self) -> dict[str, dict[str, str]]:
        listed = json.loads((self.directory / "zone.json").read_text())["servers"]
        return {server["name"]: server for server in listed}

    def conf(self, name: str) -> Path:
        return self.directory / name / "oned.conf"

    def database(self, name: str) -> Path:
        return self.directory / name / "var" / "one.db"

    def environment(self, name: str) -> dict[str, str]:
        endpoint = self.servers[name]["endpoint"]
        return self.variables | {
            "HOME": str(self.directory),
            "FROZEN_HOLD": str(self.hold),
            "ONE_AUTH": str(self.directory / "one_auth"),
            "ONE_XMLRPC": endpoint,
            "ONED_SERVER_NAME": name,
            "ONED_SERVER_ENDPOINT": endpoint,
            "ONED_SERVER_PEER": f"127.0.0.1:{_port(endpoint) + 2}",
            "ONED_VAR": str(self.database(name).parent),
            "ONED_SSH_DIR": str(self.directory / "ssh"),
        }

    def run(self, program: str, *words: object, at: str = "server-0") -> str:
        """Run a command as on a server's machine, and return its output. Raise if it fails."""
        scripts = tomllib.loads((self._code / "pyproject.toml").read_text())["project"]["scripts"]
        module, function = scripts[program].split(":")
        code = f"import sys, {module} as it; sys.argv[0] = {program!r}; it.{function}()"
        done = subprocess.run(
            [sys.executable, "-c", code, *map(str, words)],
            env=os.environ | (self.environment(at) if at else self.variables),
            cwd=self.directory,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=SECONDS,
            check=False,
        )
        if done.returncode:
            raise processes.BenchmarkError(f"{program} {words}: {done.stdout}{done.stderr}")
        return done.stdout

    def start(self, *names: str, code: Path | None = None) -> None:
        """Start these servers, with the zone's code unless another release's is given."""
        source = {"PYTHONPATH": str((code or self._code) / "src")}
        for name in names:
            command = [sys.executable, "-P", str(_LAUNCHER), "serve", "-c", str(self.conf(name))]
            log = self.directory / name / "oned.log"
            self._running[name] = processes.Child(command, log, self.environment(name) | source)
            self._running[name].start()

    def stop(self, *names: str) -> None:
        """Stop these servers together, as their service would."""
        children = [self._running[name] for name in names]
        for child in children:
            child.kill(signal.SIGTERM)
        processes.wait_until(lambda: all(child.has_ended() for child in children), "stopped")
        for name in names:
            del self._running[name]

    @contextmanager
    def running(self, *names: str, code: Path | None = None) -> Iterator[None]:
        """Start these servers, or all. Afterwards, kill those that still run."""
        try:
            self.start(*(names or self.servers), code=code)
            yield
        finally:
            while self._running:
                self._running.popitem()[1].end()

    def status(self, name: str) -> dict[str, Any]:
        """Return a started server's status, which is empty until it answers."""
        if self._running[name].has_ended():
            log = (self.directory / name / "oned.log").read_text()
            raise processes.BenchmarkError(f"{name} has ended: {log[-3000:]}")
        return read_status(_port(self.servers[name]["admin_endpoint"])) or {}

    def leader(self) -> str:
        """Wait until a server leads and serves, and return its name."""
        deadline = time.monotonic() + SECONDS
        while time.monotonic() < deadline:
            for name in self._running:
                status = self.status(name)
                if status.get("state") == "leader" and status["serving"]:
                    return name
            time.sleep(0.1)
        raise processes.BenchmarkError(f"no leader in {self.directory}")

    @contextmanager
    def client[C: xml_elements.Zone](
        self, kind: type[C], name: str = "", *, key: str = ""
    ) -> Iterator[C]:
        """Connect to a server, by default the leader. All calls have the idempotency ``key``."""
        endpoint = self.servers[name or self.leader()]["endpoint"]
        headers = [("Idempotency-Key", key)] if key else []
        with xmlrpc.client.ServerProxy(endpoint, headers=headers) as proxy:
            yield kind(proxy)


def _port(url: str) -> int:
    return urlsplit(url).port or 0


def releases(file: str) -> list[str]:
    """List the releases whose frozen data has this file."""
    return [it for it in history.RELEASES if (FROZEN / it / file).exists()]


def recorded(release: str) -> Any:
    """Return what was recorded of a release: the time, its answers, and its orders' results."""
    return json.loads(lzma.decompress((FROZEN / release / "answers.json.xz").read_bytes()))


def pack(directory: Path, file: Path) -> None:
    """Archive a directory, without logs and without what ties its servers to this machine."""

    def neutral(member: tarfile.TarInfo) -> tarfile.TarInfo | None:
        is_wanted = not member.name.endswith((".log", "__pycache__"))
        return member.replace(uid=0, gid=0, uname="", gname="", deep=False) if is_wanted else None

    for conf in directory.rglob("oned.conf"):
        conf.write_text(conf.read_text().replace(str(directory), _PLACE))
    for note in directory.rglob("one.db.home"):
        note.write_text(f"{_HOME} {note.read_text().split()[-1]}")
    with tarfile.open(file, "w:xz", preset=9) as archive:
        archive.add(directory, ".", filter=neutral)


def unpack(file: Path, directory: Path) -> Path:
    """Extract what ``pack`` has written, so that its servers seem to have run in that place."""
    with tarfile.open(file) as archive:
        archive.extractall(directory, filter="tar")
    for conf in directory.rglob("oned.conf"):
        conf.write_text(conf.read_text().replace(_PLACE, str(directory)))
    machine = Path("/etc/machine-id")
    for note in directory.rglob("one.db.home"):
        here = f"{machine.read_text().strip() if machine.exists() else ''} "
        here += str(note.with_suffix("").stat().st_ino)
        note.write_text(note.read_text().replace(_HOME, here).strip())
    return directory


def clock_at(moment: int, folder: Path) -> dict[str, str] | None:
    """Return variables with which a process sees a clock that shows this Unix time now.

    Return None if there is no C compiler for the library that does this, which goes to ``folder``.
    """
    if (library := trouble.build(folder)) is None:
        return None
    machine = trouble.Machine(folder, library)
    machine.suffer(trouble.Trouble(ahead_seconds=moment - int(time.time())))
    return machine.environment | {"CHAOS_WRONG_TLS_DATE": "1"}
