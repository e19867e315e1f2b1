"""Servers as in production, with only HTTPS and protected credentials, and a newcomer's machine.

No command gets a variable that names an endpoint or a CA.
"""

import json
import os
import re
import shlex
import sys
import urllib.request
from pathlib import Path

from lab.processes import wait_until
from lab.zonelab.installation import Machine
from oned.net import pki

SETTINGS = """\
LISTEN_ADDRESS = "{address}"
FEDERATION = [ SERVER_ID = "AUTO" ]
PEER = [ LISTEN_ADDRESS = "{address}" ]
ADMIN = [ LISTEN_ADDRESS = "{address}" ]
HM_MAD = [ ARGUMENTS = "-p 0" ]
ONEGATE_ENDPOINT = "http://{address}:5030"
API_TLS = [ CERTIFICATE = "{etc}/tls/tls.crt", KEY = "{etc}/tls/tls.key", CA = "{etc}/tls/ca.crt" ]
"""
PATH = f"{Path(sys.executable).parent}:{os.environ['PATH']}"


class Server(Machine):
    """A server on the default ports of a loopback address, whose user's home is its state."""

    def __init__(self, home: Path, address: str) -> None:
        super().__init__(home)
        self.address = address
        self.url = f"https://{address}:2633/RPC2"
        self.environment |= {"ONED_SERVER_ENDPOINT": self.url, "ONED_ZONE_ENDPOINT": self.url}
        self.environment |= {"HOME": str(self.var), "PATH": PATH}

    @property
    def fingerprint(self) -> str:
        return pki.fingerprint(pki.read_authorities(self.etc / "tls/ca.crt")[0])

    @property
    def login(self) -> list[str]:
        return (self.var / ".one/one_auth").read_text().strip().split(":")

    def status(self) -> dict:
        try:
            with urllib.request.urlopen(f"http://{self.address}:2636/status", timeout=5) as answer:
                return json.load(answer)
        except OSError:
            return {}

    def found(self) -> None:
        (self.etc / "oned.conf").write_text(SETTINGS.format(address=self.address, etc=self.etc))
        self.succeeds("oned", "setup")
        self.serve("serve")
        wait_until(lambda: self.status().get("serving"), "the server leads", 120)

    def join(self, first: Server) -> None:
        first.serve("pki", "serve")
        add = ("onezone", "server-add", 0, "--name", self.home.name, "--rpc", self.url)
        self.accept(first.succeeds(*add), first, first.address)
        self.edit(re.escape(first.address), self.address)
        self.succeeds("oned", "setup")
        self.serve("serve")
        wait_until(lambda: self.status().get("staleness_seconds") is not None, "it follows", 120)


class Newcomer(Machine):
    """A client's machine with an empty home, and no server."""

    def variables(self) -> dict[str, str]:
        return {"HOME": str(self.home), "PATH": PATH, "LC_ALL": "C.UTF-8", **self.environment}

    def connect(self, server: Server) -> str:
        words = ("connect", server.address, "--fingerprint", server.fingerprint)
        return self.succeeds("onezone", *words)

    def log_in(self, name: str, password: str) -> None:
        self.succeeds("oneuser", "login", name, "--stdin_password", "--force", given=password)


def printed_variables(output: str, program: str) -> dict[str, str]:
    """Return the variables that ``onezone connect`` has printed in front of ``program``."""
    (line,) = re.findall(rf"(?m)^ +(.*) {program} \.\.\.$", output)
    return dict(word.split("=", 1) for word in shlex.split(line))
