"""The real FireEdge and OneFlow start with the settings that the operator renders, and log in.

Only the addresses are replaced, by those of a zone on loopback. It serves HTTPS, as a OneZone does.
"""

import base64
import json
import os
import re
import shutil
import subprocess
import time
import urllib.error
import urllib.request
from pathlib import Path

import pytest

from lab.processes import free_ports
from onezone_operator.resources.companion_objects import build_companion
from onezone_operator.resources.companions.base import Link
from onezone_operator.resources.companions.fireedge import FireEdge
from onezone_operator.resources.companions.oneflow import OneFlow
from tests.clients.https_zone import Server
from tests.operator.support.facts import build_zone

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]


def needs(variable):
    reason = f"{variable} does not name OpenNebula's program"
    return pytest.mark.skipif(not os.environ.get(variable), reason=reason)


def installed(variable):
    return Path(os.environ[variable]).absolute()


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    started = Server(tmp_path_factory.mktemp("zone") / "server", "127.0.0.28")
    try:
        started.found()
        yield started
    finally:
        started.stop()


@pytest.fixture
def start(server, tmp_path):
    """Start a program as its pod would, and return a function that sends it a request."""
    processes = []

    def start(companion, *command):
        port, closed = free_ports(2)
        declared = build_zone(**{companion.field: {"image": "any"}})
        host = f"zone.{declared.namespace}.svc"
        link = Link(0, {0: ("OpenNebula", f"https://{host}:2633/RPC2")}, 1, "", "")
        files = build_companion(declared, companion, link)[0]["data"]
        text = files[companion.settings_file].replace(f": {companion.port}", f": {port}")
        text = text.replace(f"https://{host}:2633/RPC2", server.url)
        text = text.replace(f"{host}:2101", f"127.0.0.1:{closed}").replace("0.0.0.0", "127.0.0.1")
        contents = {f"etc/{companion.settings_file}": text}
        for path in map(Path, companion.other_files):
            contents[f"var/{path.relative_to('/var/lib/one')}"] = files[path.name]
        for key in companion.keys:
            contents[f"var/.one/{key}"] = (server.var / ".one" / key).read_text()
        for name, content in contents.items():
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / name).write_text(content)
        variables = {
            "ONE_LOCATION": str(tmp_path),
            "RUBYLIB": str(tmp_path / "lib" / "ruby"),
            companion.authority_variable: str(server.etc / "tls" / "ca.crt"),
        }
        processes.append(subprocess.Popen(command, env=os.environ | variables))

        def request(path, body=None, **headers):
            url, headers["Content-Type"] = f"http://127.0.0.1:{port}/{path}", "application/json"
            prepared = urllib.request.Request(url, body and json.dumps(body).encode(), headers)
            while True:
                assert processes[-1].poll() is None
                try:
                    with urllib.request.urlopen(prepared, timeout=120) as answer:
                        return answer.read().decode()
                except urllib.error.URLError as error:
                    if not isinstance(error.reason, ConnectionRefusedError):
                        raise
                time.sleep(0.3)

        return request

    yield start
    for process in processes:
        process.kill()
        process.wait()


@pytest.fixture(scope="module")
def user(server):
    server.succeeds("oneuser", "create", "settings", "a-secret")
    return "settings", "a-secret"


@needs("ONEFLOW_DIR")
def test_oneflow(start, user, tmp_path):
    (tmp_path / "lib").symlink_to(installed("ONEFLOW_DIR") / "lib")
    request = start(OneFlow(), "ruby", tmp_path / "lib" / "oneflow" / "oneflow-server.rb")
    login = base64.b64encode(":".join(user).encode()).decode()
    assert "DOCUMENT_POOL" in request("service_template", Authorization=f"Basic {login}")


@needs("FIREEDGE_DIR")
def test_fireedge(start, user, tmp_path):
    directory = installed("FIREEDGE_DIR")
    shutil.copytree(directory / "etc" / "sunstone", tmp_path / "etc" / "fireedge" / "sunstone")
    client = tmp_path / "etc" / "fireedge" / "sunstone" / "sunstone-server.conf"
    client.write_text(re.sub(r"(?m)^support_url:.*", "support_url: ''", client.read_text()))
    request = start(FireEdge(), "node", directory / "dist" / "index.js")
    assert "<html" in request("fireedge/sunstone")
    answer = json.loads(request("fireedge/api/auth", {"user": user[0], "token": user[1]}))
    assert answer["message"] == "OK"
