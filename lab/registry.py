"""Debian's container registry on loopback, for this machine and for the nodes of a kind cluster.

A node has a loopback interface of its own. So one more server runs in each node's network
namespace, on the same folder, and an image has the same name everywhere.
"""

import json
import os
import shutil
import signal
import subprocess
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from lab.goprograms import NotBuilt
from lab.processes import BenchmarkError, has_ended, wait_until

PROGRAM = "docker-registry"


@dataclass(frozen=True)
class LoopbackRegistry:
    """Its servers outlive the process that starts them, until ``stop``."""

    folder: Path
    port: int

    @property
    def address(self) -> str:
        return f"localhost:{self.port}"

    def start(
        self, nodes: Iterable[int] = (), settings: Mapping[str, object] | None = None
    ) -> None:
        """Start the servers, in place of those that are running.

        Args:
            nodes: a process ID of each node.
            settings: more sections of the registry's configuration.

        Raises:
            NotBuilt: the registry is not installed.
            BenchmarkError: a server did not start.
        """
        if shutil.which(PROGRAM) is None:
            raise NotBuilt(f"{PROGRAM} is not installed: make prepare")
        self.stop()
        self.folder.mkdir(parents=True, exist_ok=True)
        configuration = {
            "version": "0.1",
            "storage": {"filesystem": {"rootdirectory": str(self.folder / "data")}},
            "http": {"addr": f"127.0.0.1:{self.port}"},
            **(settings or {}),
        }
        self._configuration.write_text(json.dumps(configuration))
        self._serve("here")
        for pid in nodes:
            self._serve(f"node-{pid}", "nsenter", "--net", f"--target={pid}")

    def stop(self) -> None:
        """Stop the servers, and keep what was pushed."""
        for file in self.folder.glob("*.pid"):
            self._end(int(file.read_text()))
            file.unlink()

    def _end(self, pid: int) -> None:
        with suppress(OSError):
            # The ID may belong to another process by now.
            if bytes(self._configuration) in Path(f"/proc/{pid}/cmdline").read_bytes():
                os.kill(pid, signal.SIGKILL)
                wait_until(lambda: has_ended(pid), "ended: the registry")

    @property
    def _configuration(self) -> Path:
        return self.folder / "registry.json"

    def _serve(self, name: str, *prefix: str) -> None:
        log = self.folder / f"{name}.log"
        # A shell starts it in the background, so that it is nobody's child.
        script = 'setsid "$@" < /dev/null > "$0" 2>&1 & echo $!'
        command = [
            "sh",
            "-c",
            script,
            str(log),
            *prefix,
            PROGRAM,
            "serve",
            str(self._configuration),
        ]
        # The server would take these for settings.
        environment = {key: it for key, it in os.environ.items() if not key.startswith("REGISTRY")}
        log.write_text("")
        pid = int(subprocess.check_output(command, env=environment))
        (self.folder / f"{name}.pid").write_text(str(pid))
        wait_until(
            lambda: has_ended(pid) or "listening on" in log.read_text(), "ready: the registry"
        )
        if has_ended(pid):
            raise BenchmarkError(f"the registry at {self.address} ended: {log.read_text()[-500:]}")
