"""Our commands, and the manual's example for pyone, do not notice that the leader is replaced."""

import os
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest

from tests.oned.processes.local_zone import LocalZone

pytestmark = [pytest.mark.integration, pytest.mark.timeout(180)]

PROGRAMS = Path(sys.executable).parent
EXAMPLE = Path(__file__).parents[3] / "examples/pyone/create_once.py"
COUNT = 60


@pytest.fixture(scope="module")
def started(tmp_path_factory):
    zone = LocalZone(tmp_path_factory.mktemp("zone"))
    zone.up()
    yield zone
    zone.down()


@pytest.fixture
def zone(started):
    if not all(map(started.status, started.listed())):
        started.up()
    return started


def variables(zone, home, server, **others):
    """Return the environment of a user whose saved endpoint is that of ``server``."""
    (home / ".one").mkdir(exist_ok=True)
    (home / ".one/one_auth").write_text(zone.session)
    (home / ".one/one_endpoint").write_text(server["endpoint"])
    return {"HOME": str(home), "PYTHONUNBUFFERED": "1", **others}


@pytest.mark.parametrize(
    ("program", "fault"),
    [("command", signal.SIGSTOP), ("command", signal.SIGKILL), ("pyone", signal.SIGKILL)],
)
def test_each_vm_is_created_once(zone, tmp_path, program, fault):
    leader = zone.leader()
    others = [server for server in zone.listed() if server["name"] != leader["name"]]
    template = zone.client(leader).template.allocate(f"NAME={tmp_path.name} CPU=0.1 MEMORY=32")
    line = {
        "command": [PROGRAMS / "onetemplate", "instantiate", template, "--multiple", COUNT],
        "pyone": [sys.executable, EXAMPLE, template, COUNT, *(it["endpoint"] for it in others)],
    }[program]
    with subprocess.Popen(
        list(map(str, line)),
        env=variables(zone, tmp_path, leader),
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    ) as child:
        try:
            first = child.stdout.readline()
            os.kill(leader["pid"], fault)
            assert child.poll() is None
            began = time.monotonic()
            output = first + child.stdout.read()
        finally:
            if fault == signal.SIGSTOP:
                os.kill(leader["pid"], signal.SIGCONT)
    assert child.returncode == 0, output
    assert time.monotonic() - began < 40, "it waited for its timeout"
    printed = [int(row.split()[-1]) for row in output.splitlines()]
    vms = zone.client(zone.leader()).vmpool.infoextended(-2, -1, -1, -1).VM
    created = [vm.ID for vm in vms if vm.TEMPLATE["TEMPLATE_ID"] == str(template)]
    assert len(printed) == COUNT
    assert printed == sorted(created)


def test_only_a_leader_with_a_quorum_passes_is_leader(zone, tmp_path):
    leader = zone.leader()
    others = [server for server in zone.listed() if server["name"] != leader["name"]]

    def ask(server):
        environment = variables(zone, tmp_path, leader, ONE_XMLRPC=server["endpoint"])
        line = [PROGRAMS / "onezone", "is-leader"]
        done = subprocess.run(line, env=environment, capture_output=True, timeout=60, check=False)
        return done.returncode, done.stdout + done.stderr

    assert ask(leader) == (0, b"")
    assert ask(others[0]) == (1, b"")
    for server in others:
        zone.kill(server)
    assert ask(leader) == (1, b"")
    assert ask(others[0])[0] == 255
