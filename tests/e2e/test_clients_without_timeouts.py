"""Clients without a timeout, as `pyone` and `xmlrpc.client` are, get through when the leader's
address goes silent, with the chart's connection cleaner on the nodes.

One is a pod that calls the Service's ClusterIP, the other this machine, which calls the floating
address of the same Service.
"""

import errno
import json
import os
import subprocess
import sys
from collections.abc import Callable, Iterator
from typing import Any, Self

import pytest

from tests.e2e import cleaners, floating, kube, onezones, policing, timeouts

pytestmark = [timeouts.limit(600), pytest.mark.alone]

CALLS = 60
EVERY_SECONDS = 0.1
"""Calls begin at the fault and go on until another server leads: some meet a dead address."""

IN_FLIGHT = 3
"""Calls that may have begun before the fault."""

REFUSED = {
    repr(OSError(each, os.strerror(each))) for each in (errno.ECONNREFUSED, errno.EHOSTUNREACH)
}
"""Told to a client while a killed server's address is still there, or to a neighbour of the nodes
when nobody answers its ARP requests. Nothing was sent: it may try again."""

CLIENT = f"""
import json, socket, ssl, sys, threading, time, xmlrpc.client
host, session = json.loads(sys.stdin.readline())
context = ssl._create_unverified_context()  # What is tested is TCP.
waiting = context.wrap_socket(socket.create_connection((host, {onezones.API_PORT})))
waiting.sendall(b"POST /RPC2 HTTP/1.1\\r\\nHost: one\\r\\nContent-Length: 1000\\r\\n\\r\\n")
print("waiting", flush=True)
sys.stdin.readline()
one_at_a_time = threading.Lock()
def tell(kind, since, outcome):
    with one_at_a_time:
        print(json.dumps([kind, round(time.monotonic() - since, 2), outcome]), flush=True)
def wait(since):
    try:
        tell("waiting", since, "closed" if not waiting.recv(1) else "answered")
    except OSError as error:
        tell("waiting", since, type(error).__name__)
def call(number):
    time.sleep(number * {EVERY_SECONDS})
    since = time.monotonic()
    try:
        url = f"https://{{host}}:{onezones.API_PORT}/RPC2"
        server = xmlrpc.client.ServerProxy(url, context=context)
        tell("call", since, "ok" if server.one.zone.raftstatus(session)[0] else "refused")
    except Exception as error:
        tell("call", since, repr(error))
patient = threading.Thread(target=wait, args=(time.monotonic(),), daemon=True)
callers = [threading.Thread(target=call, args=(each,), daemon=True) for each in range({CALLS})]
threads = [*callers, patient]
for thread in threads: thread.start()
deadline = time.monotonic() + {CALLS * EVERY_SECONDS + timeouts.SILENCED}
for thread in threads: thread.join(max(0, deadline - time.monotonic()))
"""


@pytest.fixture(scope="module")
def cleaner(metallb: None) -> Iterator[None]:
    """The connection cleaner on every node, as docs/how-to/install.md has it installed."""
    with cleaners.running():
        yield


class Clients:
    """A process with one call in flight, which sends many more after ``begin``."""

    def __init__(self, host: str, session: str, *command: str) -> None:
        """Connect."""
        self._process = subprocess.Popen(
            [*command, "-c", CLIENT], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        )
        self._say([host, session])
        assert self._process.stdout is not None
        assert self._process.stdout.readline() == "waiting\n"

    def _say(self, what: Any) -> None:
        assert self._process.stdin is not None
        self._process.stdin.write(json.dumps(what) + "\n")
        self._process.stdin.flush()

    def __enter__(self) -> Self:
        """Connected already."""
        return self

    def __exit__(self, *_: object) -> None:
        """Leave no process behind."""
        self._process.kill()
        self._process.communicate()

    def begin(self) -> None:
        """Call from now on."""
        self._say("go")

    def answers(self) -> list[tuple[str, float, str]]:
        """What became of each connection, and after how many seconds."""
        try:
            output, _ = self._process.communicate(timeout=timeouts.ROUTE)
        except subprocess.TimeoutExpired as error:
            output = (error.stdout or b"").decode()
        return [
            (kind, seconds, text)
            for kind, seconds, text in map(json.loads, output.split("\n")[:-1])
        ]


def delete_by_force(zone: onezones.Zone, leader: str) -> None:
    """Take the leader's pod away without a word."""
    kube.kubectl(
        "-n", zone.namespace, "delete", "pod", leader, "--force", "--grace-period=0", "--wait=false"
    )


def kill_node(zone: onezones.Zone, leader: str) -> None:
    """Take the leader's node away without a word: killed processes alone would still refuse."""
    node = zone.node_of(leader)
    # Its name changes when the node is connected again, as other tests do.
    device = kube.docker("exec", node, "ip", "-o", "-4", "route", "show", "default").split()[4]
    kube.docker("exec", node, "ip", "link", "set", device, "down")
    kube.docker("kill", node)


def wait_until_watched(address: str, node: str) -> None:
    """A node's cleaner has seen that a server answers: its silence means something from now on."""
    pods = cleaners.pods()
    (cleaner,) = [pod["metadata"]["name"] for pod in pods if pod["spec"]["nodeName"] == node]

    def is_watched() -> bool:
        log = kube.kubectl("-n", cleaners.NAMESPACE, "logs", cleaner)
        return any("server watched" in line and address in line for line in log.splitlines())

    kube.wait_until(f"the cleaner of {node} knows the leader", is_watched, timeouts.STEP)


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """Each fault once, or `--repeat` times."""
    times = metafunc.config.getoption("--repeat", default=1)
    metafunc.parametrize("fault", [delete_by_force, kill_node] * times)


def test_calls_are_answered_within_seconds(
    nodes: None,
    cleaner: None,
    floating_zone: onezones.Zone,
    fault: Callable[[onezones.Zone, str], None],
) -> None:
    """No call hangs, whenever it began, nor does one that was waiting for the leader."""
    zone = floating_zone
    leader = zone.leader()
    zone.wait_until_routed_to(leader)
    pod = kube.kubectl_json("-n", zone.namespace, "get", "pod", leader)
    image = pod["spec"]["containers"][0]["image"]
    visitor = policing.Visitor.make(zone.namespace, "client", image, {}, node=kube.entry_node())
    into = ("kubectl", "-n", zone.namespace, "exec", "-i", visitor.name, "--", "python3")
    node = zone.node_of(leader)
    try:
        with (
            Clients(zone.name, zone.session(), *into) as inside,
            Clients(floating.address(zone), zone.session(), sys.executable) as outside,
        ):
            for each in (kube.entry_node(), node):
                wait_until_watched(pod["status"]["podIP"], each)
            kube.step(f"{fault.__name__}: {leader} on {node}")
            for clients in (inside, outside):
                clients.begin()
            fault(zone, leader)
            found = {"ClusterIP": inside.answers(), "floating address": outside.answers()}
    finally:
        kube.bring_node_back(node)
        kube.kubectl("-n", zone.namespace, "delete", "pod", visitor.name, "--force")
    for way, answers in found.items():
        slow = [answer for answer in answers if answer[1] > 1 or answer[2] != "ok"]
        kube.step(f"  {way}: {len(answers)} answers; slow or failed: {slow}")
    zone.wait_until_ready(3, timeouts.NODE_BACK)
    for way, answers in found.items():
        calls = [(seconds, text) for kind, seconds, text in answers if kind == "call"]
        # A connection from outside may have been known to the node alone that is dead.
        is_lost = way == "floating address" and fault is kill_node
        assert len(calls) >= CALLS - (IN_FLIGHT if is_lost else 0)
        assert max(seconds for seconds, text in calls if text == "ok") < timeouts.SILENCED
        # That nobody has the address, the client's system says itself.
        assert max(seconds for seconds, _ in calls) < timeouts.SILENCED + timeouts.KNOCK
        assert {text for _, text in calls} <= REFUSED | {"ok"}
        assert sum(text == "ok" for _, text in calls) > CALLS / 2
        assert is_lost or any(kind == "waiting" for kind, _, _ in answers)
