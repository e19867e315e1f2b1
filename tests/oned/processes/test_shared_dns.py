"""Without DNS, servers and commands still reach the servers that they know."""

import select
import socket
from contextlib import suppress

import pytest

from oned.cli.client import ApiError
from tests.oned.processes.named_zone import NamedZone

pytestmark = [pytest.mark.integration, pytest.mark.timeout(400)]


@pytest.fixture
def zone(tmp_path):
    zone = NamedZone(tmp_path)
    try:
        zone.found()
        yield zone
    finally:
        zone.kill(0, 1, 2)


@pytest.mark.parametrize("dns", ["fail", "hang", {}], ids=["fails", "hangs", "no such name"])
def test_zone_works_and_restarts_without_dns_and_reports_it(zone, dns):
    zone.set_dns(dns)
    zone.wait(lambda: "peer_names" in zone.problems(0), "the problem")
    zone.write_through(0, 1, 2)

    for machine in zone.machines:
        machine.stop()
    for file in zone.machines[2].var.glob("one.db*"):  # so that it needs a snapshot
        file.unlink()
    zone.start(0, 1, 2)
    zone.write_through(0, 1, 2)

    zone.wait(lambda: "peer_names" in zone.problems(1), "the problem")
    code, output = zone.onezone(1, "check")
    assert (code, "[peer_names]" in output) == (1, True), output
    assert "Not checked" not in output
    assert "[api_port]" not in output
    assert zone.onezone(1, "show", "0")[1].count("follower") == 2

    zone.set_dns(zone.records())
    zone.wait(lambda: "peer_names" not in zone.problems(1), "its end")


def test_stranger_at_the_leaders_former_address_gets_no_session_and_dns_wins(zone):
    zone.set_dns("fail")
    zone.kill(2)
    with socket.create_server((zone.addresses[2], zone.port), backlog=1000) as stranger:
        zone.place(2, "127.0.2.3")
        zone.start(2)
        zone.write_through(2)
        assert zone.onezone(0, "server-promote", "0", "s2")[0] == 0
        zone.wait(lambda: zone.status(1)["leader_id"] == 2, "the transfer")

        with pytest.raises(ApiError, match="the leader cannot be reached"):
            zone.write_through(1)
        zone.onezone(1, "show", "0")

        zone.wait(lambda: select.select([stranger], [], [], 0)[0], "the next probe of the port")
        stranger.setblocking(False)
        received = set()
        with suppress(BlockingIOError):
            while True:
                with stranger.accept()[0] as connection:
                    received.add(connection.recv(1))
        assert received <= {b"", b"\x16"}, "the probe sends nothing, and a call only a TLS hello"

    zone.set_dns(zone.records())
    zone.write_through(0, 1, 2)


def test_pod_that_restarts_without_dns_tells_its_new_address(zone):
    zone.set_dns("fail")
    zone.kill(2)
    zone.place(2, "127.0.2.3")
    zone.machines[2].environment["ONED_POD_IP"] = "127.0.2.3"
    zone.start(2)
    zone.write_through(2)
    assert zone.onezone(0, "server-promote", "0", "s2")[0] == 0
    zone.write_through(0, 1, 2)
