"""Local zones that are federated with the shipped commands."""

import os
import socket
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

from lxml import etree

from oned.cli.client import Client
from oned.config import load_config
from tests.oned.processes.local_zone import LocalZone


class Zone(LocalZone):
    def run(
        self, program: str, *words: object, code: int = 0, stdin: str = "", **variables: str
    ) -> str:
        """Run a command as oneadmin. Return its output, or its errors if it is to fail."""
        environment = os.environ | {
            "HOME": str(self.directory),
            "ONE_AUTH": str(self.directory / "one_auth"),
            "ONE_XMLRPC": self.leader()["endpoint"],
        }
        done = subprocess.run(
            [Path(sys.executable).with_name(program), *map(str, words)],
            input=stdin, env=environment | variables, capture_output=True, text=True, check=False,
            start_new_session=True,  # no controlling terminal, so it cannot prompt
        )  # fmt: skip
        assert done.returncode == code, done.stdout + done.stderr
        return done.stderr if code else done.stdout

    def call(self, method: str, *parameters: str | int):
        return Client(self.leader()["endpoint"], self.session).call(f"one.{method}", *parameters)

    def texts(self, path: str, method: str, *parameters: str | int) -> list[str]:
        return etree.fromstring(self.call(method, *parameters)).xpath(f"{path}/text()")

    def users(self) -> list[str]:
        return sorted(self.texts("USER/NAME", "userpool.info"))

    def role(self) -> str:
        return (self.status(self.leader())["federation"] or {"role": "standalone"})["role"]


def until(condition: Callable[[], object], seconds: float = 60) -> None:
    deadline = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < deadline, "not in time"
        time.sleep(0.1)


def conf(zone: Zone):
    return zone.directory / "server-0" / "oned.conf"


def listens(zone: Zone) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", load_config(conf(zone)).federation.port)) == 0
