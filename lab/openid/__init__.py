"""A certified OpenID Connect provider on loopback: npm's oidc-provider, behind a private CA.

``python -m lab.openid`` installs it into the user's cache. It accepts any password.
"""

import hashlib
import json
import os
import shutil
import socket
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path

from lab import goprograms
from lab.goprograms import NotBuilt
from lab.processes import Child, free_ports, wait_until

CLIENT_ID = "onezone"
SECRET = "the client's s3cret+%"

_HERE = Path(__file__).parent
_LOCK = _HERE / "package-lock.json"
_CACHE = goprograms.CACHE.parent / f"openid-{hashlib.sha256(_LOCK.read_bytes()).hexdigest()[:12]}"
_MODULES = _CACHE / "node_modules"
_INSTALLED = _MODULES / ".package-lock.json"


def install() -> None:
    """Install the locked packages, without running their scripts."""
    if not _INSTALLED.exists():
        _CACHE.mkdir(parents=True, exist_ok=True)
        for file in (_HERE / "package.json", _LOCK):
            shutil.copy(file, _CACHE)
        options = ("--engine-strict", "--ignore-scripts", "--no-audit", "--no-fund")
        subprocess.run(["npm", "ci", *options], cwd=_CACHE, check=True)


class Provider:
    """Knows one client, and ``people`` with their claims. Raises ``NotBuilt``.

    Attributes:
        issuer: on another site than 127.0.0.1, as far as a browser's cookies go.
    """

    def __init__(
        self, home: Path, redirects: Sequence[str], people: Mapping[str, Mapping[str, object]]
    ) -> None:
        if not _INSTALLED.exists():
            raise NotBuilt("oidc-provider is not installed yet: make prepare PARTS=sign-on")
        (self._port,) = free_ports(1)
        self.issuer = f"https://localhost:{self._port}"
        self.ca_file, key = home / "provider.crt", home / "provider.key"
        request = "req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=localhost -addext"
        files = ("-out", str(self.ca_file), "-keyout", str(key))
        command = ["openssl", *request.split(), "subjectAltName=DNS:localhost", *files]
        subprocess.run(command, check=True, capture_output=True)
        client = {"client_id": CLIENT_ID, "client_secret": SECRET, "redirect_uris": [*redirects]}
        settings = {"modules": str(_MODULES), "port": self._port, "client": client}
        settings |= {"people": people, "certificate": str(self.ca_file), "key": str(key)}
        (file := home / "provider.json").write_text(json.dumps(settings))
        command = ["node", str(_HERE / "provider.mjs"), str(file)]
        self._log = home / "provider.out"
        self.process = Child(command, self._log, {"PATH": os.environ["PATH"]})

    def start(self) -> None:
        self.process.start()
        wait_until(lambda: self.process.has_ended() or self._is_listening(), "listening")
        assert not self.process.has_ended(), self._log.read_text()

    def _is_listening(self) -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self._port)) == 0
