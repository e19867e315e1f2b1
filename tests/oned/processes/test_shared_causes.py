"""Faults are reported by their causes: descriptors, an expired certificate, a silent peer."""

import resource
import shutil
import socket
import time
from datetime import UTC, datetime, timedelta

import pytest

from oned.net import pki
from oned.net.pki import issuing
from tests.oned.processes.named_zone import NamedZone

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]


@pytest.fixture(scope="module")
def zone(tmp_path_factory):
    zone = NamedZone(tmp_path_factory.mktemp("zone"))
    try:
        zone.found()
        yield zone
    finally:
        zone.kill(0, 1, 2)


def test_exhausted_descriptors_are_not_taken_for_missing_files_or_a_broken_network(zone):
    pid, seen = zone.machines[1].running[0].pid, set()
    limits = resource.prlimit(pid, resource.RLIMIT_NOFILE)
    resource.prlimit(pid, resource.RLIMIT_NOFILE, (10, limits[1]))
    zone.wait(lambda: "descriptors" in zone.problems(0), "reported")
    for _ in range(8):  # The other probes need some seconds to fail.
        time.sleep(1)
        problems = zone.status(0)["problems"]
        seen |= {problem["name"] for problem in problems if problem["server"] == "s1"}
    resource.prlimit(pid, resource.RLIMIT_NOFILE, limits)
    zone.wait(lambda: "descriptors" not in zone.problems(0), "over")
    assert not seen & {"key", "address", "api_port", "peers", "peer_names"}
    about_the_key = [it for it in zone.log(1).splitlines() if "one_key" in it]
    assert [it for it in about_the_key if "one_key must be kept" not in it] == []


def test_expired_certificate_is_named_and_the_advice_works(zone, monkeypatch, tmp_path):
    first, follower, _ = zone.machines
    first.serve("pki", "serve")
    zone.wait(lambda: "issuing certificates" in zone.log(0), "the CA")
    end = datetime.now(UTC) + timedelta(seconds=8)
    monkeypatch.setattr(issuing, "validity", lambda days: (end - timedelta(days=days), end))
    authority = pki.load_authority(first.etc / "ca")
    pki.issue_server(authority, "s1", hosts=(), directory=follower.etc / "peers")
    zone.wait(lambda: datetime.now(UTC) > end + timedelta(seconds=1), "expired")
    zone.kill(2)
    zone.start(2)
    zone.wait(lambda: "this server's certificate expired" in zone.log(1), "logged")

    code, output = follower.run("oned", "pki", "renew")
    assert (code, "s1.crt expired at" in output) == (1, True), output
    assert "oned pki server s1 --out DIRECTORY" in output
    assert first.run("oned", "pki", "server", "s1", "--out", tmp_path)[0] == 0
    shutil.copytree(tmp_path, follower.etc / "peers", dirs_exist_ok=True)
    code, output = follower.run("oned", "pki", "renew")  # It may issue the API's certificate.
    assert (code, "s1.crt" in output) == (0, False), output
    assert follower.run("oned", "pki", "renew") == (0, "No certificate is due\n")


def test_timeout_of_the_first_connection_to_a_peer_is_logged(zone):
    with socket.create_server(("127.0.1.9", zone.peer_port)):
        places = f'ENDPOINT="{zone.url("127.0.1.9")}", ENDPOINT_PEER="127.0.1.9:{zone.peer_port}"'
        zone.client(zone.leader()).call("one.zone.addserver", 0, f"SERVER=[NAME=mute, {places}]")
        zone.wait(
            lambda: any("mute" in line and "MTU" in line for line in zone.log(0).splitlines()),
            "logged",
        )
