"""A local zone with simulated hosts, and a shell for its commands."""

import shlex
import time
from pathlib import Path

import pyone
import pytest

from oned.cli import programs
from oned.cli.command import exit_code
from tests.oned.processes.local_zone import LocalZone

NETWORK = "NAME={}\nVN_MAD=bridge\nBRIDGE=br0\nAR=[TYPE=IP4, IP=10.0.0.10, SIZE=20]"
DATASTORE = "NAME={}\nDS_MAD=dummy\nTM_MAD=dummy"


def until(read, wanted):
    deadline = time.monotonic() + 40
    while (found := read()) != wanted:
        assert time.monotonic() < deadline, f"{found!r} instead of {wanted!r}"
        time.sleep(0.05)


@pytest.fixture(scope="module")
def zone(tmp_path_factory):
    """With the host node, the image os in the datastore store, the network lan, and a user."""
    zone = LocalZone(tmp_path_factory.mktemp("zone"))
    zone.up()
    try:
        one = zone.client(zone.leader())
        host = one.host.allocate("node", "dummy", "dummy", -1)
        store = one.datastore.allocate(DATASTORE.format("store"), -1)
        until(lambda: one.host.info(host).STATE, pyone.HOST_STATES.MONITORED)
        image = one.image.allocate("NAME=os\nPATH=/var/tmp/os.img", store)
        until(lambda: one.image.info(image).STATE, pyone.IMAGE_STATES.READY)
        one.image.chmod(image, *[-1] * 6, 1, -1, -1)
        one.vn.allocate(NETWORK.format("lan"), -1)
        one.user.allocate("ann", "a-secret", "core", [])
        yield zone
    finally:
        zone.down()


class Shell:
    """Types commands as oneadmin."""

    def __init__(self, capsys, monkeypatch):
        self._capsys, self._monkeypatch = capsys, monkeypatch

    def run(self, line, piped=""):
        program, *words = shlex.split(line)
        Path("piped").write_text(piped)
        with Path("piped").open() as stdin:
            self._monkeypatch.setattr("sys.stdin", stdin)
            code = exit_code(programs.load(program), program, words)
        return code, *self._capsys.readouterr()

    def __call__(self, line, piped=""):
        code, out, error = self.run(line, piped)
        assert (code, error) == (0, ""), line
        return out

    def refused(self, line, piped=""):
        code, out, error = self.run(line, piped)
        assert (code, out) == (255, ""), line
        return error

    def cells(self, program, name, columns):
        return self(f"{program} list --csv --no-header -f NAME={name} -l {columns}").strip()

    def wait(self, program, name, state):
        until(lambda: self.cells(program, name, "STAT"), state)
