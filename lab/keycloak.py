"""A real Keycloak on loopback, from its makers' Maven package.

``python -m lab.keycloak`` installs it into the user's cache. Its programs run only in a network
namespace with nothing but loopback, with a time limit, and with a private /run, because Keycloak
would otherwise connect to the system's D-Bus. That needs root.
"""

import hashlib
import os
import shlex
import subprocess
import tempfile
from collections.abc import Mapping
from contextlib import closing, suppress
from http import HTTPStatus
from http.client import HTTPConnection
from pathlib import Path
from socket import if_nameindex

from lab import apt, goprograms
from lab.goprograms import NotBuilt
from lab.processes import BenchmarkError, Child, free_ports, wait_until

VERSION = "26.7.3"
ADMIN = "admin"
PASSWORD = "keycloak-secret"

_SHA256 = "77657f30b7e90d70f727712ce1c967f430fd6a5e9f458d32d8c6df0635345f47"
_COPY = "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy"
_HOME = goprograms.CACHE.parent / f"keycloak-{VERSION}"
_JAVA_OPTIONS = "-Xms256m -Xmx1g -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -XX:-UsePerfData"
"""These favour a quick start over throughput."""

_STEP_SECONDS = 900
"""The limit for the build, the start, or one command of kcadm.sh."""


def install() -> None:
    """Download, verify and build Keycloak, unless it is installed.

    Raises:
        NotBuilt: the archive has the wrong checksum.
    """
    if _HOME.exists():
        return
    apt.provide(["mvn", "ip"])
    _HOME.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=_HOME.parent) as folder:
        artifact = f"-Dartifact=org.keycloak:keycloak-quarkus-dist:{VERSION}:tar.gz"
        download = ["mvn", "--batch-mode", "--quiet", _COPY, artifact, "-DoutputDirectory=."]
        subprocess.run(download, cwd=folder, check=True)
        (archive,) = Path(folder).rglob("*.tar.gz")
        if hashlib.sha256(archive.read_bytes()).hexdigest() != _SHA256:
            raise NotBuilt(f"{archive.name} does not have the SHA-256 sum {_SHA256}")
        subprocess.run(["tar", "-xf", archive, "--no-same-owner"], cwd=folder, check=True)
        home = Path(folder, _HOME.name)
        (home / "data").mkdir(exist_ok=True)
        build = [*_confined(home / "bin/kc.sh", _STEP_SECONDS), "build", "--db=dev-file"]
        environment = os.environ | {"JAVA_OPTS": _JAVA_OPTIONS}
        subprocess.run(["unshare", "--net", *build], env=environment, check=True)
        home.rename(_HOME)


def _confined(program: Path, seconds: int, mounts: Mapping[Path, Path] | None = None) -> list[str]:
    """Return a command that runs ``program`` with a private /run, for at most ``seconds``.

    ``mounts`` maps folders to their mount points. Killing the command kills all its processes.
    """
    steps = [["mount", "-t", "tmpfs", "tmpfs", "/run"]]
    steps += [["mount", "--bind", str(folder), str(at)] for folder, at in (mounts or {}).items()]
    script = " && ".join([*map(shlex.join, steps), f'exec timeout -s KILL {seconds} "$0" "$@"'])
    return ["unshare", "--pid", "--mount-proc", "--kill-child", "sh", "-c", script, str(program)]


class Keycloak:
    """An unconfigured server, which keeps its data in ``folder`` and stops after ``seconds``.

    Raises ``NotBuilt`` if it is not installed, or if this process has a network besides loopback.

    Attributes:
        url: on another site than 127.0.0.1, as far as a browser's cookies go.
        programs: a folder for PATH, with a kcadm.sh that knows the password of ``ADMIN``.
    """

    def __init__(self, folder: Path, seconds: int = 1800) -> None:
        if not _HOME.exists():
            raise NotBuilt("Keycloak is not installed yet: make prepare PARTS=sign-on")
        if [name for _, name in if_nameindex()] != ["lo"]:
            raise NotBuilt("Keycloak runs only as root, in a network namespace with just loopback")
        (port,) = free_ports(1)
        self.url = f"http://localhost:{port}"
        self.programs = folder / "bin"
        self._log = folder / "keycloak.out"
        (folder / "data").mkdir(parents=True, exist_ok=True)
        self._write_kcadm(folder)
        command = _confined(_HOME / "bin/kc.sh", seconds, {folder / "data": _HOME / "data"})
        command += ["start", "--optimized", "--cache=local", f"--hostname={self.url}"]
        command += ["--http-enabled=true", "--http-host=127.0.0.1", f"--http-port={port}"]
        environment = {
            "JAVA_OPTS": _JAVA_OPTIONS,
            "KC_BOOTSTRAP_ADMIN_USERNAME": ADMIN,
            "KC_BOOTSTRAP_ADMIN_PASSWORD": PASSWORD,
        }
        self.process = Child(command, self._log, environment)

    def start(self) -> None:
        """Start the server, and wait until it answers. Raise ``BenchmarkError`` if it does not."""
        self.process.start()
        wait_until(lambda: self.process.has_ended() or self._answers(), "started", _STEP_SECONDS)
        if self.process.has_ended():
            raise BenchmarkError(f"Keycloak has ended:\n{self._log.read_text()}")

    def _write_kcadm(self, folder: Path) -> None:
        """Write a wrapper that confines kcadm.sh, and keeps its login in ``folder``."""
        variables = [f"KC_OPTS={_JAVA_OPTIONS} -Duser.home={folder}", f"KC_CLI_PASSWORD={PASSWORD}"]
        command = ["env", *variables, *_confined(_HOME / "bin/kcadm.sh", _STEP_SECONDS)]
        self.programs.mkdir(exist_ok=True)
        wrapper = self.programs / "kcadm.sh"
        wrapper.write_text(f'#!/bin/sh\nexec {shlex.join(command)} "$@"\n')
        wrapper.chmod(0o755)

    def _answers(self) -> bool:
        connection = HTTPConnection(self.url.removeprefix("http://"), timeout=30)
        with closing(connection), suppress(OSError):
            connection.request("GET", "/realms/master")
            return connection.getresponse().status == HTTPStatus.OK
        return False


if __name__ == "__main__":
    if os.geteuid() == 0:
        install()
    else:
        print("note: tests that need Keycloak will be skipped: isolating it needs root")
