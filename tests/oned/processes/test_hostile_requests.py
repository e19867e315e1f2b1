"""No request makes the leader lose leadership, and none stops the others from being answered.

The requests are those that did on a former release. One zone serves all tests of this file: it has
to lead on, in the same term, after each of them.
"""

import resource
import socket
import time
import urllib.request
import xmlrpc.client
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from tests.oned.processes.local_zone import LocalZone

pytestmark = [pytest.mark.integration, pytest.mark.timeout(120)]

ANSWERED_SECONDS = 2.0
"""No call may take longer, on a busy machine either; those below took 8 s and more."""


class Target:
    """A zone under attack, with its administrator and a plain user."""

    def __init__(self, zone: LocalZone) -> None:
        self.zone = zone
        self.leader = zone.leader()
        self.status = zone.status(self.leader)
        self.admin = zone.client(self.leader)
        self.user = "mallory:password"
        self.uid = self.admin.user.allocate("mallory", "password", "", [1])

    def call(self, method: str, *parameters: object) -> list:
        """The answer's array as the plain user gets it."""
        with xmlrpc.client.ServerProxy(self.leader["endpoint"]) as proxy:
            return getattr(proxy, method)(self.user, *parameters)

    def post(self, body: bytes) -> bytes:
        request = urllib.request.Request(
            self.leader["endpoint"], data=body, headers={"Content-Type": "text/xml"}
        )
        with urllib.request.urlopen(request, timeout=30) as answer:
            return answer.read()

    def term(self) -> tuple[int, str]:
        status = self.zone.status(self.leader)
        return (status["term"], status["state"]) if status else (-1, "dead")

    def memory(self, kind: str = "VmRSS") -> int:
        """MiB that the leader has in RAM; with ``VmHWM`` the most that it ever had."""
        lines = Path(f"/proc/{self.leader['pid']}/status").read_text().splitlines()
        (line,) = [line for line in lines if line.startswith(f"{kind}:")]
        return int(line.split()[1]) // 1024

    @contextmanager
    def connections(self, count: int, data: bytes) -> Iterator[list[socket.socket]]:
        """Open connections on which ``data`` was sent, and nothing else."""
        where = urlsplit(self.leader["endpoint"])
        opened = []
        try:
            for _ in range(count):
                opened.append(socket.create_connection((where.hostname, where.port), timeout=10))
                opened[-1].setblocking(False)
                rest = memoryview(data)
                end = time.monotonic() + 5
                while rest and time.monotonic() < end:
                    try:
                        rest = rest[opened[-1].send(rest) :]
                    except BlockingIOError:  # nobody reads it
                        break
                    except OSError:  # it was closed
                        break
            yield opened
        finally:
            for each in opened:
                each.close()


@pytest.fixture(scope="module")
def target(tmp_path_factory):
    """Its servers begin with the soft limit on open files that is usual."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (1024, hard))
    zone = LocalZone(tmp_path_factory.mktemp("zone"))
    zone.up()
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(hard, 4096), hard))
    yield Target(zone)
    resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))
    zone.down()


@pytest.fixture(autouse=True)
def _it_leads_on(target):
    before = target.term()
    yield
    assert target.term() == before


def test_a_template_of_many_vectors_is_refused(target):
    started = time.monotonic()
    done, text, *_ = target.call("one.user.update", target.uid, "A=[B=1]\n" * 50_000, 0)
    assert time.monotonic() - started < ANSWERED_SECONDS
    assert not done
    assert "attributes at most" in text


def test_a_million_elements_without_a_login_are_refused(target):
    started, before = time.monotonic(), target.memory("VmHWM")
    answer = target.post(b"<methodCall>" + b"<a/>" * 500_000 + b"</methodCall>")
    assert time.monotonic() - started < ANSWERED_SECONDS
    assert target.memory("VmHWM") - before < 30
    assert b"XML tags at most" in answer


def test_idle_connections_keep_nobody_out(target):
    """1,150 of them took all of a server's open files: no call and no probe got through."""
    with target.connections(1150, b"P"):
        for _ in range(10):
            assert target.call("one.user.info", -1)[0]
            assert target.zone.status(target.leader)


def test_requests_that_never_end_fill_no_memory(target):
    """Sixty clients that kept back the last byte of 8 MiB each took 600 MiB, without a login."""
    before = target.memory()
    head = b"POST /RPC2 HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n" % (2 << 20)
    with target.connections(60, head + b"x" * ((2 << 20) - 1)):
        time.sleep(1.0)  # what they may fill, they fill in this time
        assert target.memory() - before < 60


def test_a_long_list_fills_no_memory(target):
    """140 MiB of documents, and a list of them took 640 MiB, and cost the leader its leadership."""
    text = f'NAME="a" A="{"x" * (1 << 20)}"'
    for _ in range(80):
        assert target.call("one.document.allocate", text, 7)[0]
    before = target.memory()
    body = xmlrpc.client.dumps((target.user, -2, -1, -1, 7), "one.documentpool.info")
    request = urllib.request.Request(target.leader["endpoint"], data=body.encode())
    size = 0
    with urllib.request.urlopen(request, timeout=60) as answer:
        while part := answer.read(1 << 20):
            size += len(part)
            assert target.memory() - before < 60
    assert size > 75 << 20
