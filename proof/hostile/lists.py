"""Checks that heartbeats stay on time while one or many clients read lists of 100 MB.

It is measured from outside: by the leader's metric of event loop lag, and by the age of the
followers' tables, which is up to two heartbeats in a quiet zone. A busy machine delays a quiet zone
too, so a baseline is measured first.
"""

import itertools
import subprocess
import sys
import threading
import time
import xmlrpc.client
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

from proof.hostile import zone
from proof.hostile.clients import allocated
from proof.hostile.zone import Server, Zone

LATE_SECONDS = 0.1
"""No heartbeat may be later."""

DOCUMENTS = 100
DOCUMENT_BYTES = 1_000_000
TYPE = 777
USERS = 420
USER_BYTES = 240_000
READERS = (1, 8)
SECONDS = 10.0
"""How long lists are asked for, again and again."""

QUIET_SECONDS = 10.0

_SESSION = "reader:password"
_LISTS = (
    xmlrpc.client.dumps((_SESSION, -2, -1, -1, TYPE), "one.documentpool.info"),
    xmlrpc.client.dumps((_SESSION,), "one.userpool.info"),
)
_LOOK_SECONDS = 0.01

_READER = """
import http.client, itertools, sys, time, urllib.parse
place, seconds, lists = urllib.parse.urlsplit(sys.argv[1]), float(sys.argv[2]), sys.argv[3:]
until, size, buffer = time.monotonic() + seconds, 0, bytearray(1 << 18)
try:
    for body in itertools.cycle(lists):
        left = max(until - time.monotonic(), 0.001)
        connection = http.client.HTTPConnection(place.netloc, timeout=left)
        connection.request("POST", place.path, body)
        answer = connection.getresponse()
        while count := answer.readinto(buffer):
            size += count
            if time.monotonic() > until:
                raise TimeoutError
except TimeoutError:
    print(size)
"""


@dataclass(frozen=True)
class Result:
    """What ``readers`` clients did to the zone.

    Attributes:
        sent: bytes.
        late: how late the leader's event loop was at most, as the bucket of its metric.
        quiet_late: the same before.
        age: of a follower's tables, at most.
        quiet_age: the same before.
        led: whether the same server led on in the same term.
    """

    readers: int
    sent: int
    late: float
    quiet_late: float
    age: float
    quiet_age: float
    led: bool

    @property
    def passed(self) -> bool:
        return self.led and self.late <= max(LATE_SECONDS, self.quiet_late)

    @property
    def name(self) -> str:
        return f"{self.readers} client{'s' if self.readers > 1 else ''} with lists of 100 MB"

    def __str__(self) -> str:
        return (
            f"{self.sent / SECONDS / 1e6:.0f} MB/s; event loop late by at most {self.late:g} s,"
            f" {self.quiet_late:g} s before;"
            f" followers' tables at most {self.age:.2f} s old, {self.quiet_age:.2f} s before;"
            f" {'the same leader' if self.led else 'ANOTHER leader'}"
        )


def prepare(url: str, session: str) -> None:
    """100 MB of documents, as much of users, and one who may see them."""
    with xmlrpc.client.ServerProxy(url) as proxy:
        one: Any = proxy.one

        def do(answer: list[Any]) -> Any:
            assert answer[0], answer
            return answer[1]

        reader = do(one.user.allocate(session, *_SESSION.split(":"), "", [1]))
        # #<reader> USER/* USE *
        do(one.acl.addrule(session, hex(1 << 32 | reader), hex(0x100_0000_0000 | 4 << 32), "1"))
        text = f'NAME="a" A="{"x" * DOCUMENT_BYTES}"'
        deque(allocated(DOCUMENTS, one.document.allocate, _SESSION, text, TYPE), maxlen=0)
        numbers = itertools.count()

        def allocate_user() -> Any:
            return one.user.allocate(session, f"user{next(numbers)}", "password", "", [1])

        for oid in allocated(USERS, allocate_user):
            one.user.update(session, oid, f'A="{"x" * USER_BYTES}"', 0)


def read_lists(leader: Server, readers: int) -> int:
    """Ask for documents and users in turn for a while; how many bytes came."""
    clients = [
        subprocess.Popen(
            # Every other one begins with the other list.
            [sys.executable, "-c", _READER, leader["endpoint"], str(SECONDS), *order],
            stdout=subprocess.PIPE,
            text=True,
        )
        for order in [_LISTS[:: (1, -1)[number % 2]] for number in range(readers)]
    ]
    return sum(int(client.communicate()[0]) for client in clients)


@contextmanager
def watched(followers: list[Server]) -> Iterator[list[float]]:
    """Sample the age of the followers' tables, in seconds."""
    ages = [0.0]
    is_over = threading.Event()

    def watch(follower: Server) -> None:
        while not is_over.wait(_LOOK_SECONDS):
            ages.append(zone.status(follower)["staleness_seconds"] or 0.0)

    watching = [threading.Thread(target=watch, args=(server,)) for server in followers]
    for each in watching:
        each.start()
    try:
        yield ages
    finally:
        is_over.set()
        for each in watching:
            each.join()


def measured(running: Zone, readers: int) -> Result:
    """Ask for lists, and look at leader and followers meanwhile."""
    leader = running.leader()
    followers = [server for server in running.servers if server is not leader]
    first = zone.lateness(leader)
    with watched(followers) as quiet_ages:
        time.sleep(QUIET_SECONDS)
    before, second = zone.status(leader), zone.lateness(leader)
    with watched(followers) as ages:
        sent = read_lists(leader, readers)
    after = zone.status(leader)
    return Result(
        readers,
        sent,
        late=zone.latest(second, zone.lateness(leader)),
        quiet_late=zone.latest(first, second),
        age=max(ages),
        quiet_age=max(quiet_ages),
        led=(after["term"], after["state"]) == (before["term"], "leader"),
    )
