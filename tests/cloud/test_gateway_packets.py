"""What real gateways do to packets, between network namespaces that stand for hosts and guests."""

import socket
import struct
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress

import pytest

from lab.hostlab import packages
from lab.hostlab.gateway_site import (
    INTERNET,
    ROUTER,
    ROUTER6,
    SERVER,
    Site,
    forward,
    gateway,
    guest_mac,
    placed,
    public,
)
from lab.processes import wait_until

pytestmark = [
    pytest.mark.integration,
    pytest.mark.skipif(bool(packages.unsupported()), reason="needs what the host lab needs"),
]

SECOND_ADDRESS = "198.51.102.77"
PUBLIC6 = "2001:db8::1:1"
FORWARDS = [
    forward(1, "tcp", (80, 80), 2, 8080),
    forward(1, "udp", (100, 103), 2, 200),
    forward(1, "udp", (300, 303), 2, 300),
    {**forward(1, "udp", (400, 401), 2, 410), "address": PUBLIC6, "target": "fd00::2"},
    {**forward(1, "all", (0, 0), 3, 0), "address": SECOND_ADDRESS},
]


class Tenants:
    """Two tenants with the same subnet, whose gateways are active on the first of two hosts."""

    def __init__(self, site):
        self.site, self.router = site, site.router
        self.leaders = [host.connect() for host in site.hosts]
        self.web, self.db, self.stranger = site.guest(1, 2), site.guest(1, 3), site.guest(2, 2)
        self.keep(hosts=1)
        wait_until(lambda: site.hosts[0].roles() == ["active"] * 2, "active")
        self.keep()
        wait_until(lambda: site.hosts[1].roles() == ["standby"] * 2, "standing by")

    def keep(self, hosts=2, **changes):
        first = {**gateway(1), "forwards": FORWARDS, **changes}
        first["outside"]["addresses"].append(f"{SECOND_ADDRESS}/21")
        pair = self.site.hosts
        for rank, leader in enumerate(self.leaders[:hosts]):
            wanted = [placed(it, pair[rank], pair[1 - rank], rank) for it in (first, gateway(2))]
            states = leader.keep(wanted)
            in_force = {int(oid): it["generation"] for oid, it in states.items()}
            assert in_force == {it["id"]: it["generation"] for it in wanted}, states


@pytest.fixture(scope="module")
def tenants(tmp_path_factory):
    with ExitStack() as stack:
        yield Tenants(Site(stack, tmp_path_factory.mktemp("site"), 2))


def sender(client, destination, server, seconds=10.0):
    """Return the address that a server sees, if it gets a datagram and the client its answer."""
    client.connect(destination)
    client.settimeout(seconds)
    server.settimeout(seconds)
    with suppress(TimeoutError):
        client.send(b"?")
        _, seen = server.recvfrom(10)
        server.sendto(b"!", seen)
        assert client.recv(10) == b"!"
        return seen[0]
    return None


def reaches(client, destination, server):
    client.sendto(b"?", destination)
    server.settimeout(0.4)
    with suppress(TimeoutError):
        return bool(server.recv(10))
    return False


def question(name):
    labels = b"".join(bytes([len(it)]) + it.encode() for it in (*name.split("."), ""))
    return struct.pack("!6H", 7, 0x100, 1, 0, 0, 0) + labels + struct.pack("!2H", 1, 1)


def test_each_tenant_goes_out_with_its_own_address(tenants):
    server = tenants.router.bind(INTERNET, 7000)
    guests = (tenants.web, 2), (tenants.stranger, 2), (tenants.db, 3)
    seen = [sender(it.bind(f"10.0.0.{n}", 5000), (INTERNET, 7000), server) for it, n in guests]
    assert seen == [public(1), public(2), SECOND_ADDRESS]
    server = tenants.router.bind(ROUTER6, 7000)
    assert sender(tenants.web.bind("fd00::2"), (ROUTER6, 7000), server) == PUBLIC6


@pytest.mark.parametrize(
    ("address", "port", "target", "target_port"),
    [
        (public(1), 102, "10.0.0.2", 202),
        (public(1), 303, "10.0.0.2", 303),
        (PUBLIC6, 401, "fd00::2", 411),
        (SECOND_ADDRESS, 999, "10.0.0.3", 999),
    ],
)
def test_a_forward_shows_the_real_sender(tenants, address, port, target, target_port):
    source = ROUTER6 if ":" in address else INTERNET
    server = (tenants.db if target.endswith("3") else tenants.web).bind(target, target_port)
    assert sender(tenants.router.bind(source), (address, port), server) == source


def test_a_guest_reaches_its_neighbours_forward_and_its_own(tenants):
    server = tenants.web.bind("10.0.0.2", 200)
    clients = tenants.db.bind("10.0.0.3"), tenants.web.bind("10.0.0.2")
    assert [sender(it, (public(1), 100), server) for it in clients] == [SECOND_ADDRESS, public(1)]
    assert sender(tenants.stranger.bind("10.0.0.2"), (public(1), 100), server) == public(2)


def test_large_segments_fit_a_guest_that_does_not_know_the_mtu(tenants):
    tenants.web.ip("route add 198.51.100.2 via 10.0.0.1 advmss 1460")
    listener = tenants.web.bind("10.0.0.2", 8080, socket.SOCK_STREAM)
    listener.listen()
    client = tenants.router.bind(SERVER, 0, socket.SOCK_STREAM)  # A server may be a client.
    client.settimeout(10)
    client.connect((public(1), 80))
    assert client.getsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG) <= 1410
    with listener.accept()[0] as server, ThreadPoolExecutor() as pool:
        server.settimeout(10)
        pool.submit(client.sendall, bytes(1 << 20))
        with server.makefile("rb") as stream:
            assert len(stream.read(1 << 20)) == 1 << 20


def test_nothing_gets_in_without_a_forward(tenants):
    tenants.router.ip(f"route add 10.0.0.0/24 via {public(1)}")
    server, client = tenants.web.bind("10.0.0.2", 104), tenants.router.bind(ROUTER)
    assert not reaches(client, (public(1), 104), server)
    assert not reaches(client, ("10.0.0.2", 104), server)
    client.sendto(question("vm2"), (public(1), 53))
    client.settimeout(0.4)
    with pytest.raises(TimeoutError):
        client.recv(512)


def test_a_guest_reaches_no_server_or_host_and_forges_no_sender(tenants):
    client = tenants.web.bind("10.0.0.2")
    server = tenants.router.bind("0.0.0.0", 7001)
    assert reaches(client, (ROUTER, 7001), server)
    assert not reaches(client, (SERVER, 7001), server)
    tenants.web.ip("address add 10.9.9.9/32 dev nic")
    assert not reaches(tenants.web.bind("10.9.9.9"), (ROUTER, 7001), server)
    # The leader does not name this address of the host.
    rules = tenants.site.hosts[0].run("ip", "netns", "exec", "onegw1", "nft", "list", "ruleset")
    assert "192.0.2.1" in rules


def test_names_follow_the_leases_and_no_question_goes_to_a_server(tenants):
    client, upstream = tenants.web.bind("10.0.0.2"), tenants.router.bind("0.0.0.0", 53)

    def address_of(name):
        client.sendto(question(name), ("10.0.0.1", 53))
        client.settimeout(1)
        with suppress(TimeoutError):
            return socket.inet_ntoa(client.recv(512)[-4:])
        return None

    assert address_of("vm3") == "10.0.0.3"
    added = {"mac": guest_mac(1, 4), "addresses": ["10.0.0.4"], "name": "new"}
    tenants.keep(leases=[*gateway(1)["leases"], added])
    wait_until(lambda: address_of("new") == "10.0.0.4", "resolved", 10)
    for name_server, is_asked in (SERVER, False), (INTERNET, True):
        tenants.keep(name_servers=[name_server])
        wait_until(lambda: address_of("vm3") == "10.0.0.3", "restarted", 10)
        address_of("example.org")
        upstream.settimeout(0.1)
        with suppress(TimeoutError):
            assert upstream.recv(512)
            assert is_asked
            break
    else:
        pytest.fail("the name server was not asked")


def test_a_changed_forward_cuts_its_connections_and_no_others(tenants):
    client, other = tenants.router.bind(INTERNET), tenants.web.bind("10.0.0.2")
    old, new = tenants.web.bind("10.0.0.2", 201), tenants.db.bind("10.0.0.3", 201)
    outside = tenants.router.bind(INTERNET, 7002)
    assert sender(client, (public(1), 101), old)
    assert sender(other, (INTERNET, 7002), outside)
    tenants.keep(forwards=[forward(1, "udp", (100, 103), 3, 200)])
    assert sender(client, (public(1), 101), new)
    assert reaches(outside, (public(1), other.getsockname()[1]), other)
    tenants.keep(forwards=[])
    assert not reaches(client, (public(1), 101), new)
    tenants.keep()


def test_a_standby_sends_nothing_from_the_shared_addresses(tenants):
    standby = tenants.site.hosts[1]
    counters = [f"/sys/class/net/{it}/statistics/tx_packets" for it in ("inside", "outside")]
    counters += [it.replace("net/", "net/vrrp-") for it in counters]

    def foreign_frames():
        sent = [*map(int, standby.run("ip", "netns", "exec", "onegw1", "cat", *counters).split())]
        return sent[0] + sent[1] - sent[2] - sent[3]

    # The counters are read one after the other, while the control links are in use.
    assert max(foreign_frames() for _ in range(3)) == 0


def test_a_guests_vrrp_messages_are_ignored(tenants):
    raw = tenants.web.open(socket.AF_INET, socket.SOCK_RAW, 112)
    raw.setsockopt(socket.IPPROTO_IP, socket.IP_TTL, 255)
    active = tenants.site.hosts[0]
    mac = active.run("ip", "-n", "onegw1", "-br", "link", "show", "vrrp-inside").split()[2]
    tenants.web.ip(
        "address add 169.254.255.2/24 dev nic", f"neigh add 169.254.255.1 lladdr {mac} dev nic"
    )
    message = struct.pack("!4B2H4s", 0x31, 1, 255, 1, 80, 0, socket.inet_aton("169.254.255.3"))
    header = socket.inet_aton("169.254.255.2") + socket.inet_aton("169.254.255.1")
    total = sum(struct.unpack("!12H", header + struct.pack("!2H", 112, 12) + message)) % 0xFFFF
    raw.sendto(message[:6] + struct.pack("!H", 0xFFFF - total) + message[8:], ("169.254.255.1", 0))
    time.sleep(0.3)
    assert public(1) in active.run("ip", "-n", "onegw1", "address")
