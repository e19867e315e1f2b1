"""Servers that listen on ``::`` form a zone over IPv6, and answer on IPv4 too."""

import socket

import pytest

from oned.cli.server import local_commands
from oned.cli.server.local_server import LocalServer
from oned.cli.server.local_zone import LocalZone, members

pytestmark = [pytest.mark.integration, pytest.mark.timeout(240)]


class Ipv6Server(LocalServer):
    @property
    def endpoint(self):
        return f"http://[::1]:{self.config.port}/RPC2"

    @property
    def peer_endpoint(self):
        return f"[::1]:{self.config.peer.port}"


@pytest.fixture
def zone(tmp_path):
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        pytest.skip("this machine has no IPv6 loopback address")
    zone = LocalZone(tmp_path)
    zone.prepare(2, base_port=None, election_timeout_ms=None)
    for name, server in zone.servers.items():
        path = server.config.path
        path.write_text(path.read_text().replace("127.0.0.1", "::"))
        zone.servers[name] = Ipv6Server(name, server.directory, server.config)
    yield zone
    local_commands.down(tmp_path)


def test_zone_replicates_and_forwards_over_ipv6(zone):
    local_commands.start_all(zone)
    leader, status = zone.wait_for_leader()
    assert [member["voter"] for member in members(status).values()] == [True, True]
    (follower,) = (server for name, server in zone.servers.items() if name != leader)
    config = follower.config
    for oid, host in enumerate(("[::1]", "127.0.0.1"), 100):
        client = zone.client(f"http://{host}:{config.port}/RPC2")
        assert client.call("one.cluster.allocate", f"cluster-{oid}") == oid
        for port in (config.shared_port, config.peer.port, config.admin.port):
            socket.create_connection((host.strip("[]"), port)).close()
