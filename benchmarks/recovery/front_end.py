"""One server whose files are below ``ONE_LOCATION``, set up as the packages do it."""

import os
import subprocess
import sys
from pathlib import Path
from typing import Any, override

from benchmarks.systems.oned import Oned
from lab import processes
from lab.processes import BenchmarkError, free_ports

_NAME = "server-0"
_COMMAND_SECONDS = 900
_SETTINGS = """\
PORT = {}
LISTEN_ADDRESS = "127.0.0.1"
FEDERATION = [ SERVER_ID = "AUTO" ]
PEER = [ PORT = {}, LISTEN_ADDRESS = "127.0.0.1" ]
ADMIN = [ PORT = {}, LISTEN_ADDRESS = "127.0.0.1" ]
HM_MAD = [ ARGUMENTS = "-p 0" ]
"""


class FrontEnd(Oned):
    """A zone of one server. Deleting ``home`` leaves an empty machine."""

    def __init__(self, directory: Path) -> None:
        super().__init__()
        self.directory, self.home = directory, directory / _NAME
        self._ports = free_ports(3)
        self._url = f"http://127.0.0.1:{self._ports[0]}/RPC2"
        self._process: subprocess.Popen[bytes] | None = None
        self._environment = {
            **{name: value for name, value in os.environ.items() if not name.startswith("ONE")},
            "ONE_LOCATION": str(self.home),
            "ONE_AUTH": str(self.home / "var/.one/one_auth"),
            "ONE_XMLRPC": self._url,
            "ONED_SERVER_NAME": _NAME,
            "ONED_SERVER_ENDPOINT": self._url,
        }

    def install(self) -> None:
        for folder in ("etc", "var"):
            (self.home / folder).mkdir(parents=True)

    def configure(self) -> None:
        (self.home / "etc/oned.conf").write_text(_SETTINGS.format(*self._ports))

    def run(self, program: str, *arguments: object) -> None:
        done = subprocess.run(
            [Path(sys.executable).with_name(program), *map(str, arguments)],
            env=self._environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=_COMMAND_SECONDS,
            check=False,
        )
        if done.returncode:
            raise BenchmarkError(done.stdout + done.stderr)

    def serve(self) -> None:
        """Start the server as its systemd unit does, and wait until it leads."""
        self.run("oned", "setup")
        command = [sys.executable, "-m", "oned", "serve"]
        with (self.directory / "oned.log").open("ab") as log:
            self._process = subprocess.Popen(command, env=self._environment, stdout=log, stderr=log)
        self.leader()

    @override
    def stop(self) -> None:
        if self._process:
            processes.stop(self._process, 30)
            self._process = None

    @override
    def listed(self) -> dict[str, dict[str, Any]]:
        if self._process is None:
            return {}
        admin = f"http://127.0.0.1:{self._ports[2]}"
        return {_NAME: {"pid": self._process.pid, "endpoint": self._url, "admin_endpoint": admin}}

    @property
    @override
    def session(self) -> str:
        return Path(self._environment["ONE_AUTH"]).read_text().strip()
