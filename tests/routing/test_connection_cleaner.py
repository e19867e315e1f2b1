"""Clients without a timeout are not left hanging when their server's address is gone.

A node in a network namespace forwards a Service's address to one server, as kube-proxy does; then
that server's network disappears without a word, and the node forwards to another one.
"""

import itertools
import os
import secrets
import shutil
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Iterator

import pytest

from onezone_operator.cleaner.arrivals import EVENTS_MAX, TRUSTED_SECONDS
from onezone_operator.cleaner.decisions import FROZEN_ROUNDS

pytestmark = [pytest.mark.integration, pytest.mark.timeout(60)]

SERVICE = "10.96.0.5"
SERVERS = ("10.244.2.2", "10.244.3.2")
WITHIN_SECONDS = 5

SERVER = """
import http.server, sys, time
class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    def do_GET(self):
        if self.path == "/slow":
            time.sleep(600)
        self.send_response(200)
        self.send_header("Content-Length", str(len(sys.argv[1])))
        self.end_headers()
        self.wfile.write(sys.argv[1].encode())
    def log_message(self, *_):
        pass
http.server.ThreadingHTTPServer(("", 2633), Handler).serve_forever()
"""

CLIENT = """
import http.client, sys, time
began = time.monotonic()
connection = http.client.HTTPConnection(sys.argv[1], 2633)
try:
    connection.connect()
    print("connected", flush=True)
    connection.request("GET", sys.argv[2])
    said = connection.getresponse().read().decode()
except OSError as error:
    said = type(error).__name__
print(said, time.monotonic() - began, flush=True)
"""

LISTENER = """
import socket, sys
from onezone_operator.cleaner.arrivals import Arrivals
with Arrivals(socket.AF_INET, (2632, 2633)) as own, Arrivals(socket.AF_INET6, (2633,)) as other:
    def take(arrivals, now):
        flows = arrivals.take(now)
        return flows and [flow.server.ip for flow in flows]
    for line in sys.stdin:
        print(take(own, float(line)), take(other, float(line)), flush=True)
"""

KNOCKS = """
import socket, sys
for _ in range(int(sys.argv[3])):
    with socket.socket() as knock:
        knock.connect_ex((sys.argv[1], int(sys.argv[2])))
"""

COUNTING_CLEANER = """
import asyncio
from onezone_operator.cleaner import conntrack, service
def tell(owner, name):
    function = getattr(owner, name)
    def told(*arguments, **options):
        print(name, flush=True)
        return function(*arguments, **options)
    setattr(owner, name, told)
tell(conntrack.Conntrack, "_list")
tell(service, "_answers")
asyncio.run(service.clean((2633,)))
"""


def run(*words: object) -> str:
    command = [str(word) for word in words]
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout


class Network:
    """A node with a client and two servers behind it, each in a network namespace."""

    def __init__(self) -> None:
        self.tag = secrets.token_hex(3)
        self.names: list[str] = []
        self.processes: list[subprocess.Popen[str]] = []
        node = self.add("node")
        for number, name in enumerate(("client", "first", "second"), 1):
            here = self.add(name)
            run(
                "ip", "-n", node, "link", "add", name, "type", "veth", "peer", "eth0", "netns", here
            )
            run("ip", "-n", node, "address", "add", f"10.244.{number}.1/24", "dev", name)
            run("ip", "-n", node, "link", "set", name, "up")
            run("ip", "-n", here, "address", "add", f"10.244.{number}.2/24", "dev", "eth0")
            run("ip", "-n", here, "link", "set", "eth0", "up")
            run("ip", "-n", here, "route", "add", "default", "via", f"10.244.{number}.1")
        run(*self.inside("node"), "sysctl", "-qw", "net.ipv4.ip_forward=1")
        self.lead_to(SERVERS[0])

    def add(self, name: str) -> str:
        full = f"one-{self.tag}-{name}"
        run("ip", "netns", "add", full)
        self.names.append(full)
        run("ip", "-n", full, "link", "set", "lo", "up")
        return full

    def inside(self, name: str) -> tuple[str, ...]:
        return ("ip", "netns", "exec", f"one-{self.tag}-{name}")

    def lead_to(self, server: str) -> None:
        """Forward new connections to the Service there: the first rule counts.

        At no moment is there none, or the client would be told that there is no such address.
        """
        rule = ("-d", SERVICE, "-p", "tcp", "--dport", 2633, "-j", "DNAT", "--to", f"{server}:2633")
        self.nat("-I", "PREROUTING", *rule)

    def start(self, name: str, *words: str) -> subprocess.Popen[str]:
        process = subprocess.Popen(
            [*self.inside(name), sys.executable, *words],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        self.processes.append(process)
        return process

    def call(self, path: str) -> subprocess.Popen[str]:
        """A client with no timeout at all."""
        return self.start("client", "-c", CLIENT, SERVICE, path)

    def lose_rule(self) -> None:
        """Packets for the Service pass the node as they are, and nobody answers them."""
        run(*self.inside("second"), "sysctl", "-qw", "net.ipv4.ip_forward=0")
        run(*self.inside("node"), "ip", "route", "add", SERVICE, "via", SERVERS[1])
        self.nat("-I", "PREROUTING", "-d", SERVICE, "-j", "ACCEPT")

    def nat(self, *words: object) -> str:
        return run(*self.inside("node"), "iptables", "-w", "-t", "nat", *words)

    def clean(self) -> subprocess.Popen[str]:
        """The cleaner on the node."""
        return self.start("node", "-m", "onezone_operator.cli", "clean-connections")

    def close(self) -> None:
        for process in self.processes:
            process.kill()
            process.communicate()
        for name in self.names:
            run("ip", "netns", "del", name)


@pytest.fixture
def network() -> Iterator[Network]:
    if os.geteuid() != 0 or not shutil.which("ip") or not shutil.which("iptables"):
        pytest.skip("network namespaces need root, ip and iptables")
    found = Network()
    try:
        for name in ("first", "second"):
            found.start(name, "-c", SERVER, name)
        yield found
    finally:
        found.close()


def answer(process: subprocess.Popen[str]) -> tuple[str, float]:
    """What a client was told, and after how long; ``hangs`` when that is too late."""
    timer = threading.Timer(WITHIN_SECONDS + 5, process.kill)
    timer.start()
    said = [line.split() for line in process.stdout or ()]
    timer.cancel()
    last = said[-1] if said else ["connected"]
    return (last[0], float(last[1])) if len(last) > 1 else ("hangs", float("inf"))


def until_answered(network: Network) -> None:
    for _ in range(50):
        if answer(network.call("/"))[0] == "first":
            return
        time.sleep(0.1)
    raise AssertionError("the first server does not answer")


def call_in_flight(network: Network) -> subprocess.Popen[str]:
    """A client that is connected, and whose server never answers."""
    client = network.call("/slow")
    assert client.stdout is not None
    assert client.stdout.readline() == "connected\n"
    return client


def until_watched(cleaner: subprocess.Popen[str], server: str) -> None:
    """The cleaner has seen the server answer."""
    assert cleaner.stdout is not None
    said = next(line for line in cleaner.stdout if "server watched" in line and server in line)
    assert said


def lose_first_server(network: Network) -> None:
    """As when a pod is deleted by force: its address is gone, and nobody says so."""
    run("ip", "-n", f"one-{network.tag}-node", "link", "set", "first", "down")
    run("ip", "-n", f"one-{network.tag}-node", "route", "add", "blackhole", "10.244.2.0/24")


def test_no_client_hangs_when_its_server_is_gone(network: Network):
    until_answered(network)
    cleaner = network.clean()
    waiting = [call_in_flight(network) for _ in range(5)]
    until_watched(cleaner, SERVERS[0])
    lose_first_server(network)
    starting = [network.call("/") for _ in range(5)]
    time.sleep(1.2)  # an election: their first packets have gone to the dead address
    network.lead_to(SERVERS[1])
    for client in starting:
        said, seconds = answer(client)
        assert (said, seconds < WITHIN_SECONDS) == ("second", True), seconds
    for client in waiting:
        said, seconds = answer(client)
        assert said == "ConnectionResetError"


def test_call_that_reaches_the_node_before_its_rule_gets_through(network: Network):
    """MetalLB may announce the address from a node a moment before kube-proxy forwards it there."""
    until_answered(network)
    until_watched(network.clean(), SERVERS[0])
    network.lose_rule()
    client = network.call("/")
    while network.nat("-vxnL", "PREROUTING", 1).split()[0] == "0":  # its first packet
        assert client.poll() is None
    network.lead_to(SERVERS[1])
    said, seconds = answer(client)
    assert (said, seconds < WITHIN_SECONDS) == ("second", True), seconds


def test_server_of_short_calls_is_watched(network: Network):
    """No call is open when the cleaner reads the table, until one that its server never answers."""
    until_answered(network)
    until_watched(network.clean(), SERVERS[0])
    client = call_in_flight(network)
    lose_first_server(network)
    assert answer(client)[0] == "ConnectionResetError"


def test_no_client_hangs_for_ten_seconds_on_a_frozen_server(network: Network):
    """Its kernel still accepts connections, and acknowledges requests."""
    until_answered(network)
    accepted = call_in_flight(network)
    until_watched(network.clean(), SERVERS[0])
    time.sleep(0.5)  # for the server to close the first probe
    network.processes[0].send_signal(signal.SIGSTOP)
    never_accepted = call_in_flight(network)
    assert [answer(each)[0] for each in (never_accepted, accepted)] == ["ConnectionResetError"] * 2


def test_connections_to_a_living_server_stay(network: Network):
    until_answered(network)
    cleaner = network.clean()
    client = call_in_flight(network)
    until_watched(cleaner, SERVERS[0])
    network.lead_to(SERVERS[1])
    assert answer(network.call("/"))[0] == "second"
    time.sleep(FROZEN_ROUNDS + 2)  # nothing happens, which is no event either
    assert client.poll() is None


def test_table_is_not_read_at_rest(network: Network):
    """Not even for the cleaner's own probes."""
    until_answered(network)
    cleaner = network.start("node", "-c", COUNTING_CLEANER)
    until_watched(cleaner, SERVERS[0])
    assert list(itertools.islice(cleaner.stdout or (), 4)) == ["_answers\n"] * 4


def test_server_that_is_first_called_later_is_watched(network: Network):
    until_answered(network)
    cleaner = network.clean()
    until_watched(cleaner, SERVERS[0])
    network.lead_to(SERVERS[1])
    since = time.monotonic()
    assert answer(network.call("/"))[0] == "second"
    until_watched(cleaner, SERVERS[1])
    assert time.monotonic() - since < TRUSTED_SECONDS / 2


def test_arrivals_are_complete_or_unknown(network: Network):
    until_answered(network)
    listener = network.start("node", "-c", LISTENER)

    def take(now: float = 0) -> str:
        assert listener.stdin is not None
        assert listener.stdout is not None
        print(now, file=listener.stdin, flush=True)
        return listener.stdout.readline().strip()

    def knock(address: str, port: int, times: int) -> None:
        run(*network.inside("client"), sys.executable, "-c", KNOCKS, address, port, times)

    assert take() == "None None"
    knock(SERVERS[0], 80, EVENTS_MAX)
    knock(SERVICE, 2633, 1)
    assert take() == f"['{SERVERS[0]}'] []"
    knock(SERVERS[0], 2632, 2 * EVENTS_MAX)
    assert take() == "None []"
    assert take() == "[] []"
    assert take(TRUSTED_SECONDS) == "None None"
    run(*network.inside("node"), "sysctl", "-qw", "net.netfilter.nf_conntrack_events=0")
    assert take(TRUSTED_SECONDS) == "None None"
