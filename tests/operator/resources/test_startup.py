"""The init container's command and the startup probe, run as the kubelet runs them."""

import os
import socket
import subprocess
import sys
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest
import yaml

from onezone_operator.resources import servers, startup
from onezone_operator.resources.metadata import digest
from onezone_operator.resources.pod import build_pod_template
from tests.operator.support.facts import build_zone
from tests.operator.support.settling import grow, settle
from tests.operator.support.specs import PINNED
from tests.operator.support.world import World


def run(command: list[str], **variables: str) -> subprocess.CompletedProcess[str]:
    variables = {"PATH": f"{Path(sys.executable).parent}:{os.defpath}", **variables}
    return subprocess.run(command, env=variables, capture_output=True, text=True, check=False)


def test_without_a_request_onedb_is_not_even_loaded():
    done = run(startup.build_preparation_command(), PATH=os.defpath, ONED_REBUILD="")
    assert (done.returncode, done.stdout) == (0, "Nothing to prepare.\n")


def test_a_request_reaches_onedb_whose_failure_stops_the_pod(tmp_path):
    command = [*startup.build_preparation_command()[:-1], str(tmp_path / "missing.conf")]
    done = run(command, ONED_REBUILD='{"id": "a b", "server": "zone-0"}')
    assert done.returncode != 0
    assert "missing.conf" in done.stderr
    assert "Nothing to prepare" not in done.stdout


def probe(port: int, seconds: int) -> int:
    command = startup.build_startup_probe(port=port, seconds=seconds)["exec"]["command"]
    return run(command, ONED_POD_IP="127.0.0.1").returncode


@pytest.mark.parametrize(("ready_at", "seconds"), [(3, 40), (None, 1)])
def test_the_probe_waits_until_the_server_is_ready_but_passes_one_that_lives(ready_at, seconds):
    asked = []

    class Admin(BaseHTTPRequestHandler):
        def do_GET(self):
            asked.append(self.path)
            self.send_response(200 if len(asked) == ready_at else 503)
            self.end_headers()

    with HTTPServer(("127.0.0.1", 0), Admin) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            assert probe(server.server_port, seconds) == 0
        finally:
            server.shutdown()
    assert set(asked) == {"/readyz"}
    assert ready_at in {None, len(asked)}


def test_the_probe_fails_without_a_server():
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        assert probe(closed.getsockname()[1], 1) == 1


def test_the_former_startup_keeps_the_hash_that_is_stored_on_pods():
    history = yaml.safe_load((Path(__file__).parents[1] / "data/templates.yaml").read_text())
    templates = {name: build_pod_template(build_zone(**spec)) for name, spec in PINNED.items()}
    former = {name: digest(startup.with_former_startup(it)) for name, it in templates.items()}
    assert former == history[1]["templates"]


def with_former_variable(template):
    return template | {"spec": startup.with_variable(template["spec"], startup.FORMER_VARIABLE)}


def pods(world: World) -> set[str]:
    return {it["metadata"]["uid"] for (kind, _), it in world.objects.items() if kind == "Pod"}


@pytest.mark.parametrize(
    ("change", "restarts"),
    [({}, False), ({"storage": {"size": "20Gi"}}, False), ({"image": "oned:2"}, True)],
)
@pytest.mark.parametrize("former", [startup.with_former_startup, with_former_variable])
async def test_an_upgrade_of_the_operator_restarts_no_server(monkeypatch, former, change, restarts):
    def build_former(*arguments, **options):
        return former(build_pod_template(*arguments, **options))

    with monkeypatch.context() as patch:
        patch.setattr(servers, "build_pod_template", build_former)
        world = await grow()
    before = pods(world)
    world.declare(**change)
    await settle(world)
    (container,) = world.objects["StatefulSet", "zone"]["spec"]["template"]["spec"]["containers"]
    assert "exec" in container["startupProbe"]
    assert startup.FORMER_VARIABLE not in str(world.objects["StatefulSet", "zone"])
    assert pods(world) & before == (set() if restarts else before)
