"""A zone whose first server runs, and machines that can join it."""

import urllib.request
from collections.abc import Iterator
from pathlib import Path

import pytest

from lab.processes import free_ports, wait_until
from lab.zonelab.installation import SECONDS, Machine


def wait_until_ready(port: int) -> None:
    """Until the server with this admin port answers calls."""

    def is_ready() -> bool:
        try:
            urllib.request.urlopen(f"http://127.0.0.1:{port}/readyz", timeout=5).close()
        except OSError:
            return False
        return True

    wait_until(is_ready, "ready", SECONDS)


class Zone:
    """A first server that runs, with its CA's port.

    Attributes:
        place: of the CA.
        url: of the API.
    """

    def __init__(self, home: Path) -> None:
        self.home = home
        api, peer, admin, ca = free_ports(4)
        self.first = Machine(home / "server-0")
        (self.first.etc / "oned.conf").write_text(
            f'PORT = {api}\nFEDERATION = [ SERVER_ID = "AUTO" ]\n'
            f"PEER = [ PORT = {peer} ]\nADMIN = [ PORT = {admin} ]\n"
        )
        self.place, self.url = f"127.0.0.1:{ca}", f"http://127.0.0.1:{api}/RPC2"
        self.first.environment["ONED_SERVER_ENDPOINT"] = self.url
        self.machines = [self.first]
        done = self.first.run("oned", "setup")
        assert done[0] == 0, done
        self.first.serve("serve")
        self.first.serve("pki", "serve", "--port", ca)
        wait_until_ready(admin)

    def machine(self, name: str) -> Machine:
        self.machines.append(Machine(self.home / name))
        return self.machines[-1]

    def invite(self, name: str) -> str:
        """Add a server; the token for its machine."""
        options = ("--name", name, "--rpc", f"http://127.0.0.9:1/{name}", "--endpoint", self.url)
        code, output = self.first.run("onezone", "server-add", "0", *options)
        assert code == 0, output
        assert "| oned join " in output, output
        return output.split("echo ")[1].split(" |")[0]


@pytest.fixture
def zone(tmp_path: Path) -> Iterator[Zone]:
    made = Zone(tmp_path)
    yield made
    for machine in made.machines:
        machine.stop()
