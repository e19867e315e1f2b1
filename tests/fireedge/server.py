"""OpenNebula's FireEdge, run from a directory in which it was built. It reaches loopback only."""

import os
import shutil
import socket
import subprocess
import sys
from pathlib import Path
from typing import Self

import yaml

from lab.processes import Child, free_ports, wait_until
from tests.console.demo import Demo


class FireEdge:
    """One FireEdge beside a zone, with its settings and keys under ``home``."""

    def __init__(self, build: Path, home: Path, demo: Demo) -> None:
        self.port, closed = free_ports(2)
        self.url = f"http://127.0.0.1:{self.port}/fireedge/sunstone"
        self.log = home / "output.log"
        endpoint = demo.url.replace("/console/", "/RPC2")
        nowhere = f"http://127.0.0.1:{closed}"

        etc, uploads = home / "etc", home / "var/tmp"
        uploads.mkdir(parents=True)
        shutil.copytree(build / "etc/sunstone", etc / "fireedge/sunstone")
        shutil.copy(build / "etc/fireedge-server.conf", etc)
        _edit(
            etc / "fireedge-server.conf", host="127.0.0.1", port=self.port, oneform_server=nowhere
        )
        _edit(
            etc / "fireedge/sunstone/sunstone-server.conf", support_url=nowhere, tmpdir=str(uploads)
        )
        programs = Path(sys.executable).parent
        subprocess.run(
            [
                *(programs / "onezone", "configure", "fireedge", "--endpoint", endpoint),
                *("--config", demo.directory / "server-0/oned.conf"),
            ],
            env=os.environ | {"ONE_LOCATION": str(home), "ONE_AUTH": str(demo.zone.auth_file)},
            check=True,
        )

        environment = {
            "NODE_ENV": "production",
            "ONE_LOCATION": str(home),
            "HOME": str(home),
            # It runs onevm and onemarketapp.
            "PATH": f"{programs}:{Path(shutil.which('node')).parent}",
            "ONE_XMLRPC": endpoint,
        }
        self._process = Child(["node", str(build / "dist/index.js")], self.log, environment)

    def __enter__(self) -> Self:
        try:
            self.start()
        except BaseException:
            self.stop()
            raise
        return self

    def __exit__(self, *_error: object) -> None:
        self.stop()

    def start(self) -> None:
        self._process.start()
        wait_until(lambda: self._process.has_ended() or self._is_listening(), "listening")
        assert not self._process.has_ended(), self.log.read_text()

    def stop(self) -> None:
        self._process.end()

    def _is_listening(self) -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0


def _edit(path: Path, **settings: object) -> None:
    path.write_text(yaml.safe_dump(yaml.safe_load(path.read_text()) | settings))
