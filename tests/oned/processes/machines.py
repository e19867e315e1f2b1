"""Servers on machines of their own, and the commands that run there."""

import os
import shutil
import subprocess
import sys
import time
from contextlib import contextmanager
from pathlib import Path

from lab.processes import free_ports
from oned.cli.server.local_server import read_status
from oned.storage.archive import local_log
from oned.storage.archive.files import Archive

SECONDS = 60
PROGRAMS = Path(sys.executable).parent


def until(condition, what: str) -> None:
    end = time.monotonic() + SECONDS
    while not condition():
        assert time.monotonic() < end, f"not in time: {what}"
        time.sleep(0.05)


def run(program: str, *arguments: object, environment: dict[str, str], code: int = 0) -> str:
    command = [PROGRAMS / program, *map(str, arguments)]
    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == code, done.stdout + done.stderr
    return done.stdout + done.stderr


class Machine:
    """The files of a server that runs alone, with an archive and a leader hook."""

    def __init__(self, folder: Path) -> None:
        port, self._admin = free_ports(2)
        self.endpoint = f"http://127.0.0.1:{port}/RPC2"
        self.var, self.config = folder / "var", folder / "oned.conf"
        self.hooked, self.archive, self.log = folder / "hooked", folder / "archive", folder / "log"
        self.archive.mkdir(parents=True)
        (self.var / ".one").mkdir(parents=True)
        (self.var / ".one/one_auth").write_text("oneadmin:secret\n")
        self.config.write_text(
            f'LISTEN_ADDRESS="127.0.0.1"\nPORT={port}\nHM_MAD=[ARGUMENTS="-p 0"]\n'
            f'ADMIN=[LISTEN_ADDRESS="127.0.0.1",PORT={self._admin}]\n'
            f'ARCHIVE=[LOCATION="{self.archive}",INTERVAL=1]\n'
            f'RAFT_LEADER_HOOK=[COMMAND="{shutil.which("touch")}",ARGUMENTS="{self.hooked}"]\n'
        )
        self._environment = os.environ | {
            "ONED_VAR": str(self.var),
            "ONE_AUTH": str(self.var / ".one/one_auth"),
            "ONED_ZONE_ENDPOINT": self.endpoint,
            "ONE_XMLRPC": self.endpoint,
        }

    def run(self, program: str, *arguments: object, code: int = 0) -> str:
        config = ("-c", self.config) if program in ("oned", "onedb") else ()
        return run(program, *arguments, *config, environment=self._environment, code=code)

    def put_directory(self, source: Path) -> None:
        """Replace the stopped server's state directory with a copy of ``source``."""
        new = shutil.copytree(source, self.var.with_name("new"))
        shutil.rmtree(self.var)
        new.rename(self.var)

    def phase(self) -> str | None:
        return (read_status(self._admin) or {}).get("activation")

    def is_archived(self) -> bool:
        histories = Archive(str(self.archive)).histories()
        with local_log.opened(self.var / "one.db") as log:
            return any(run.end.at == log.applied for it in histories for run in it.windows)

    def wait_until_at_work(self) -> None:
        until(lambda: self.hooked.exists() and any(self.archive.iterdir()), "hook and archive")
        assert self.phase() == "active"

    @contextmanager
    def serving(self):
        command = [PROGRAMS / "oned", "serve", "-c", self.config]
        with self.log.open("a") as log:
            process = subprocess.Popen(command, env=self._environment, stdout=log, stderr=log)
        try:
            until(lambda: self.phase() not in (None, "asking"), "it has decided")
            yield
        finally:
            process.terminate()
            process.wait()
