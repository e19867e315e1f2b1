"""Real gateways in network namespaces, while hosts, networks, programs and the leader fail."""

import json
import socket
import time
from contextlib import ExitStack
from functools import partial

import pytest

from lab.hostlab import packages
from lab.hostlab.echoes import Pauses, echo
from lab.hostlab.gateway_site import INTERNET, Site, forward, gateway, placed, public
from lab.processes import wait_until
from oned.agent.gateways import guard

pytestmark = [
    pytest.mark.integration,
    pytest.mark.skipif(bool(packages.unsupported()), reason="needs what the host lab needs"),
]

WANTED = {**gateway(1), "forwards": [forward(1, it, (80, 80), 2, 8080) for it in ("tcp", "udp")]}


class Pair:
    """A gateway that is active on the host ``first``, and stands by on ``second``."""

    def __init__(self, site):
        self.site = site
        self.first, self.second, self.spare = site.hosts
        self.guest = site.guest(1, 2)
        self.leaders = {}
        self.place(self.first, self.second, 0)
        time.sleep(0.5)
        self.place(self.second, self.first, 1)
        self.wait_for(self.first, "active")
        self.wait_for(self.second, "standby")

    def place(self, host, peer, rank, **options):
        self.leaders[host] = host.connect(**options)
        return self.leaders[host].keep([placed(WANTED, host, peer, rank)])["1"]

    def wait_for(self, host, role):
        wait_until(lambda: host.roles() == [role], role, 30)

    def stop_zone(self):
        for host in self.site.hosts:
            host.lose_leader()
        time.sleep(guard.LEADER_SECONDS)

    def datagrams(self):
        client, server = self.site.router.bind(INTERNET), self.guest.bind("10.0.0.2", 8080)
        client.connect((public(1), 80))
        for end in client, server:
            end.settimeout(0.05)
        return Pauses(partial(echo, client, server))

    def connection(self):
        listener = self.guest.bind("10.0.0.2", 8080, socket.SOCK_STREAM)
        listener.listen()
        client = self.site.router.bind(INTERNET, 0, socket.SOCK_STREAM)
        client.settimeout(10)
        client.connect((public(1), 80))
        server = self.site.stack.enter_context(listener.accept()[0])
        server.settimeout(10)
        return client, server


@pytest.fixture
def pair(tmp_path):
    with ExitStack() as stack:
        yield Pair(Site(stack, tmp_path, 3))


def answers(host):
    return public(1) in host.run("ip", "-n", "onegw1", "address")


def pid_of(host, program):
    return str(json.loads(host.file(f"1/{program}.process").read_text())[0])


def keeper_of(host):
    return host.file("keeper.lock").read_text().split()[0]


def test_the_standby_takes_over_without_the_zone_and_keeps_the_gateway(pair):
    pair.stop_zone()
    with pair.datagrams() as udp, Pauses(partial(echo, *pair.connection())) as tcp:
        pair.first.kill()
        tcp.wait_for_answers()
    print(f"killed: UDP paused for {udp.longest:.2f} s, a TCP connection for {tcp.longest:.2f} s")
    assert max(udp.longest, tcp.longest) < 5
    with pair.datagrams() as udp:
        time.sleep(6)  # It is alone, which must not stop it.
        pair.first.boot()
        assert not pair.first.run("ip", "netns")
        pair.place(pair.first, pair.second, 0, term=2)
        pair.wait_for(pair.first, "standby")
    assert udp.longest < 1
    assert pair.second.roles() == ["active"]


def test_a_planned_move_loses_under_a_second_and_leaves_nothing(pair):
    client, server = pair.connection()
    with pair.datagrams() as udp:
        # The standby may learn of its new peer before the old one leaves.
        pair.leaders[pair.second].keep([placed(WANTED, pair.second, pair.spare, 1)])
        assert pair.leaders[pair.first].keep([]) == {}
        udp.wait_for_answers(75)
    print(f"moved: UDP paused for {udp.longest:.2f} s")
    assert udp.longest < 1
    server.send(b"the guest speaks first")
    assert client.recv(100)
    assert not pair.first.run("ip", "netns")
    assert "one" not in pair.first.run("ip", "-brief", "link")
    assert not {"keepalived", "dnsmasq"} & {*pair.first.run("ps", "-eo", "comm=").split()}


def test_a_host_that_returns_does_not_answer_for_what_it_has_lost(pair):
    pair.first.cut()
    pair.wait_for(pair.second, "active")
    wait_until(lambda: not answers(pair.first), "withheld", 15)
    assert pair.first.statuses()["1"]["reason"] == guard.CUT_OFF
    assert pair.leaders[pair.second].keep([]) == {}  # The address is free now.
    pair.first.heal()
    for _ in range(25):
        assert not answers(pair.first)
        time.sleep(0.2)
    pair.place(pair.first, None, 0)  # The leader says that it is still this host's.
    pair.wait_for(pair.first, "active")


def test_a_replaced_standby_that_still_has_its_networks_never_takes_over(pair):
    pair.second.lose_leader()
    time.sleep(guard.LEADER_SECONDS)
    pair.place(pair.first, pair.spare, 0)
    pair.place(pair.spare, pair.first, 1)
    while pair.spare.roles() != ["standby"]:
        assert not answers(pair.second)
    assert pair.second.statuses()["1"]["reason"] == guard.RIVAL
    assert pair.first.roles() == ["active"]


def test_a_replaced_active_host_that_still_has_its_networks_gives_way(pair):
    pair.first.lose_leader()
    time.sleep(guard.LEADER_SECONDS)
    with pair.datagrams() as udp:
        pair.place(pair.second, pair.spare, 1)
        wait_until(lambda: not answers(pair.first), "withheld", 10)
        udp.wait_for_answers(100)
    assert udp.longest < 2
    assert pair.second.roles() == ["active"]


def test_one_broken_network_never_makes_both_hosts_active(pair):
    pair.second.cut("fabric")
    time.sleep(4)
    assert not answers(pair.second)
    pair.second.heal()
    with pair.datagrams() as udp:
        pair.first.cut("lan")
        pair.wait_for(pair.second, "active")
        udp.wait_for_answers()
    print(f"the active host lost the outside: UDP paused for {udp.longest:.2f} s")
    pair.wait_for(pair.first, "standby")


def test_dead_programs_are_started_again_without_an_agent(pair):
    host = pair.first
    host.lose_leader()
    former = {it: pid_of(host, it) for it in ("dnsmasq", "keepalived")}
    host.run("kill", "-KILL", "--", *(f"-{it}" for it in former.values()))
    wait_until(lambda: all(pid_of(host, it) != pid for it, pid in former.items()), "restarted", 10)
    wait_until(
        lambda: sorted(host.roles() + pair.second.roles()) == ["active", "standby"], "settled", 30
    )
    assert answers(host) != answers(pair.second)
    assert host.statuses()["1"]["reason"] == ""


def test_another_keeper_adopts_the_gateway_and_a_lost_port_is_rebuilt(pair):
    host = pair.first
    programs, keepers = [pid_of(host, it) for it in ("dnsmasq", "keepalived")], [keeper_of(host)]
    with pair.datagrams() as udp:
        assert pair.place(host, pair.second, 0, term=2, version="second")["role"] == "active"
        keepers.append(keeper_of(host))
        host.run("kill", "-KILL", keepers[-1])
        assert pair.place(host, pair.second, 0, term=3, version="second")["role"] == "active"
    assert len({*keepers, keeper_of(host)}) == 3
    assert programs == [pid_of(host, it) for it in ("dnsmasq", "keepalived")]
    assert udp.longest < 1
    host.run("ip", "link", "delete", "onegw1o")
    wait_until(lambda: not host.statuses()["1"]["generation"], "noticed", 10)
    pair.wait_for(pair.second, "active")
    pair.place(host, pair.second, 0, term=3, version="second")
    pair.wait_for(host, "standby")
