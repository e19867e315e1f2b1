"""A client that only waits is not left hanging when the floating IP moves to another machine."""

import ctypes
import json
import os
import select
import socket
import subprocess
import time
import xmlrpc.client
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from http.client import HTTPConnection

import pytest

from benchmarks.outages import FAULTS
from benchmarks.systems.on_machines import OnedOnMachines, running
from lab.processes import wait_until
from lab.zonelab.machines import FLOATING, FLOATING_IPV6, Network

pytestmark = [
    pytest.mark.integration,
    pytest.mark.timeout(200),
    pytest.mark.skipif(os.geteuid() != 0, reason="a network namespace needs root"),
]

API, ONEGATE, EVENTS = 2633, 5030, 2101
PR_CAPBSET_DROP, CAP_NET_RAW = 24, 13
PORTS = """
ONEGATE_ENDPOINT = "http://onegate.example:5030"
HM_MAD = [ EXECUTABLE = "one_hm", ARGUMENTS = "-p 2101 -b ::" ]
"""
LDAP = """
silent: {":host": 198.51.100.200, ":base": dc=example, ":encryption": false, ":timeout": 60}
":order": [silent]
"""
SCRIPT = """#!/bin/sh
[ $1 = leader ] || {{ ip address del {floating}/24 dev clients; exit 0; }}
sleep 1
exec ip address add {floating}/24 dev clients
"""


class Zone(OnedOnMachines):
    """A zone with all public ports, and optionally a script whose arguments name no address."""

    def __init__(self, *, ipv6=False, script=False):
        super().__init__(clients=1, ipv6=ipv6)
        self.floating = FLOATING_IPV6 if ipv6 else FLOATING
        self.script = script

    def configuration(self, directory):
        text = super().configuration(directory)
        if self.script:
            (path := directory / "own.sh").write_text(SCRIPT.format(floating=FLOATING))
            path.chmod(0o755)
            text = text.replace('"vip"', f'"{path}"').replace(f" clients {FLOATING}/24", "")
        return text + PORTS

    def wait_for_holder(self, former=None):
        wait_until(lambda: set(self.holders()) - {former}, "held")

    def connect(self, stack, port, host=None):
        """Open a connection that has sent half a request, and waits."""
        client = socket.create_connection((host or self.floating, port), timeout=10)
        client.sendall(b"\xff" if port == EVENTS else b"POST /RPC2 HTTP/1.1\r\n")
        if port == EVENTS:
            assert client.recv(1000)
        return stack.enter_context(client)


@pytest.fixture
def stack():
    with ExitStack() as opened:
        yield opened


def count_resets(clients, seconds):
    """Wait until all connections are reset, or for ``seconds``, and return how many are."""
    deadline = time.monotonic() + seconds
    poll = select.poll()
    for client in clients:
        poll.register(client, select.POLLERR)
    while len(poll.poll(0)) < len(clients) and time.monotonic() < deadline:
        time.sleep(0.01)
    return len(poll.poll(0))


def wait_until_acknowledged():
    """Otherwise a client's own retransmission would end its connection."""
    time.sleep(0.5)


@pytest.mark.parametrize("ipv6", [False, True], ids=["IPv4", "IPv6"])
def test_connections_to_a_dead_or_frozen_leader_are_reset(stack, ipv6):
    with running(zone := Zone(ipv6=ipv6)):
        zone.wait_for_holder()
        leader = zone.leader()
        waiting = [zone.connect(stack, port) for port in (API, ONEGATE, EVENTS) * 20]
        at_followers = [
            zone.connect(stack, API, zone.host(name)) for name in zone.listed() if name != leader
        ]
        wait_until_acknowledged()
        with FAULTS["machine"].during(zone, leader):
            zone.wait_for_holder(leader)
            assert count_resets(waiting, 1) == len(waiting)
        assert count_resets(at_followers, 0) == 0

        zone.restart()
        leader = zone.leader()
        wait_until(lambda: zone.holders() == [leader], "released")
        accepted = [zone.connect(stack, API)]
        wait_until_acknowledged()
        with FAULTS["freeze"].during(zone, leader):
            frozen_at = time.monotonic()
            time.sleep(0.1)
            queued = [
                stack.enter_context(socket.create_connection((zone.floating, port)))
                for port in (API, ONEGATE, EVENTS)
            ]
            for client in queued:
                client.sendall(bytes(4000))
            zone.wait_for_holder(leader)
            assert count_resets(accepted, 1) == 1
            assert count_resets(queued, frozen_at + 10 - time.monotonic()) == len(queued)


def test_a_slow_script_of_ones_own_and_a_firewall_at_the_client(stack):
    with running(zone := Zone(script=True)):
        rule = f"-A INPUT -s {FLOATING} -m conntrack --ctstate INVALID -j DROP"
        subprocess.run(["iptables", *rule.split()], check=True)
        zone.wait_for_holder()
        leader = zone.leader()
        waiting = [zone.connect(stack, API) for _ in range(20)]
        wait_until_acknowledged()
        with FAULTS["machine"].during(zone, leader):
            zone.wait_for_holder(leader)
            zone.site.client.ip(f"neighbour flush dev {Network.clients.name}")  # as by arping
            assert count_resets(waiting, 2) == len(waiting)


def open_console(stack, zone):
    """Log in to the console, and return the socket of its WebSocket."""
    connection = stack.enter_context(closing(HTTPConnection(FLOATING, API, timeout=10)))
    headers = {"Origin": f"http://{FLOATING}:{API}", "X-OneZone-Console": "1"}
    login = json.dumps(dict(zip(("user", "password"), zone.session.split(":"), strict=True)))
    connection.request(
        "POST", "/console/session", login, headers | {"Content-Type": "application/json"}
    )
    (response := connection.getresponse()).read()
    headers |= {
        "Cookie": response.headers["Set-Cookie"].partition(";")[0],
        "Connection": "Upgrade",
        "Upgrade": "websocket",
        "Sec-WebSocket-Version": "13",
        "Sec-WebSocket-Key": "A" * 22 + "==",
    }
    connection.request("GET", "/console/live", headers=headers)
    assert connection.sock.recv(1000).startswith(b"HTTP/1.1 101")
    return connection.sock


class WithDirectory(Zone):
    """Looks up unknown users at the client's LDAP port."""

    def configuration(self, directory):
        (path := directory / "ldap_auth.conf").write_text(LDAP)
        settings = f'DEFAULT_AUTH = "ldap"\nLDAP_AUTH_CONF = "{path}"\n'
        return super().configuration(directory) + settings


def test_a_switchover_ends_websockets_and_spares_a_slow_call(stack):
    with running(zone := WithDirectory()), socket.create_server(("", 389)) as silent_directory:
        zone.wait_for_holder()
        waiting = [zone.connect(stack, API), open_console(stack, zone)]
        call = stack.enter_context(closing(HTTPConnection(FLOATING, API, timeout=30)))
        call.request("POST", "/RPC2", xmlrpc.client.dumps(("alice:secret",), "one.system.version"))
        zone.switch_over()
        assert count_resets(waiting, 1) == len(waiting)
        assert select.select([call.sock], [], [], 2)[0] == []
        silent_directory.close()
        assert b"methodResponse" in call.getresponse().read()


def test_a_server_without_raw_sockets_leads_and_says_what_it_lacks(stack):
    def drop_capability():
        assert ctypes.CDLL(None).prctl(PR_CAPBSET_DROP, CAP_NET_RAW) == 0

    def fail_over():
        with running(zone := Zone()):
            zone.wait_for_holder()
            leader = zone.leader()
            zone.connect(stack, API)
            wait_until_acknowledged()
            with FAULTS["freeze"].during(zone, leader):
                zone.wait_for_holder(leader)
                (successor,) = set(zone.holders()) - {leader}
                wait_until(lambda: "them needs CAP_NET_RAW" in zone.log(successor), "warned")
                assert zone.leads(successor)

    with ThreadPoolExecutor(1, initializer=drop_capability) as thread:  # only for its children
        thread.submit(fail_over).result()
