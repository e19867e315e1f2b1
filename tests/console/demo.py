"""The zone of ``oned demo``: three real servers behind one address, with simulated hosts."""

import re
import signal
import subprocess
import sys
from pathlib import Path

from lab.cloudlab.cloud import settle
from oned.cli.client import Client
from oned.cli.server.local_zone import LocalZone

PUBLIC = (1, 1, 0, 1, 0, 0, 1, 0, 0)
"""Permissions with which everybody may use an object."""

_ONE_USER, _VMS_AND_TEMPLATES, _CREATE = 1 << 32, "21400000000", "8"


class Demo:
    def __init__(self, directory: Path, environment: dict[str, str]) -> None:
        self.directory, self._environment = directory, environment

    def python(self, *arguments: str) -> str:
        done = subprocess.run(
            [sys.executable, *arguments],
            env=self._environment,
            cwd=self.directory,
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def start(self, *options: str) -> None:
        """Start the servers that are down. The console's address is the one that it prints."""
        printed = self.python("-m", "oned", "demo", "--dir", str(self.directory), *options)
        (self.url,) = re.findall(r"http://127\.0\.0\.1:\d+/console/", printed)
        self.zone = LocalZone(self.directory)
        self.zone.load()
        self.session = self.zone.auth_file.read_text().strip()
        endpoint = self.url.replace("/console/", "/RPC2")
        self._environment |= {"ONE_XMLRPC": endpoint, "ONE_AUTH": str(self.zone.auth_file)}

    def stop(self) -> None:
        self.python("-m", "oned", "zone", "down", "--dir", str(self.directory))

    def leader(self) -> str:
        return self.zone.wait_for_leader()[0]

    def followers(self) -> list[str]:
        leader = self.leader()
        return [name for name in self.zone.servers if name != leader]

    def url_of(self, server: str) -> str:
        return self.zone.servers[server].endpoint.replace("/RPC2", "/console/")

    def send(self, number: signal.Signals, *servers: str) -> None:
        for name in servers:
            self.zone.servers[name].signal(self.zone.entries[name].pid, number)

    def call(self, method: str, *parameters, session: str = ""):
        client = Client(self.zone.servers[self.leader()].endpoint, session or self.session)
        return client.call(f"one.{method}", *parameters)

    def force_name(self, kind: str, oid: int, name: str) -> None:
        """Store a name that the API refuses, as an imported database may have it."""
        onedb = Path(sys.executable).with_name("onedb")
        self.python(str(onedb), "change-body", kind, "-i", str(oid), f"/{kind.upper()}/NAME", name)

    def add_tenant(self, name: str) -> str:
        """Create a user with a group of their own, and return their session."""
        uid = self.call(
            "user.allocate", name, "a-secret", "core", [self.call("group.allocate", name)]
        )
        self.call("acl.addrule", f"{_ONE_USER | uid:x}", _VMS_AND_TEMPLATES, _CREATE)
        return f"{name}:a-secret"

    def run_vm(self, name: str, session: str = "", more: str = "") -> int:
        template = f'NAME="{name}" CPU=0.1 MEMORY=64 {more}'
        vm = self.call("vm.allocate", template, False, session=session)
        settle(lambda: "<LCM_STATE>3<" not in self.call("vm.info", vm))
        return vm
