"""A client that writes to the floating IP all the time, and who has that address."""

import itertools
import sys
import threading
import time

from tests.hosts.lab import Lab

FLOATING = "10.3.3.2"

WRITE = """
import http.client, itertools, os, ssl, sys, time, xmlrpc.client

session = sys.stdin.readline().strip()
connect, options = http.client.HTTPConnection, {}

class Transport(xmlrpc.client.Transport):
    def make_connection(self, host):
        return connect(host, timeout=float(sys.argv[1]), **options)

for number in itertools.count():
    name = f"user-{os.getpid()}-{number}"
    server = xmlrpc.client.ServerProxy("http://10.3.3.2:2633/RPC2", Transport())
    try:
        done, answer, *_ = server.one.user.allocate(session, name, "a-secret", "core")
    except (OSError, http.client.HTTPException, xmlrpc.client.Error) as error:
        done, answer = False, error
    if not options and "only HTTPS" in getattr(answer, "errmsg", ""):  # The call did not run.
        connect = http.client.HTTPSConnection
        options = {"context": ssl._create_unverified_context()}
        continue
    print(name if done else f"failed: {answer!r}", flush=True)
    time.sleep(0.02)
"""


class Writer:
    """The client's program, which creates users. It repeats no call.

    It uses plain HTTP, as release 0.7 needs, until the zone tells it to use HTTPS.

    Attributes:
        done: when each write was acknowledged, and the user's name.
        failures: the error of each other call.
    """

    def __init__(
        self, lab: Lab, session: str = "oneadmin:secret", *, timeout_seconds: float = 0.5
    ) -> None:
        self._process = lab.hosts["client"].start(sys.executable, "-c", WRITE, timeout_seconds)
        assert self._process.stdin is not None
        print(session, file=self._process.stdin)
        self.done: list[tuple[float, str]] = []
        self.failures: list[str] = []
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()

    def _read(self) -> None:
        assert self._process.stdout is not None
        for line in self._process.stdout:
            if line.startswith("failed: "):
                self.failures.append(line.strip())
            else:
                self.done.append((time.monotonic(), line.strip()))

    def writes_since(self, moment: float) -> bool:
        """Whether a write was acknowledged after then."""
        return bool(self.done) and self.done[-1][0] > moment

    def longest_pause(self) -> float:
        """Seconds between two writes that were acknowledged."""
        moments = [moment for moment, _ in self.done]
        return max(later - sooner for sooner, later in itertools.pairwise(moments))

    def stop(self) -> None:
        """End the program; ``done`` is complete then."""
        self._process.kill()
        self._reader.join()


def longest_shared(moves: list[tuple[float, str, str, bool]]) -> float:
    """The longest time for which two machines had the floating IP."""
    longest, since = 0.0, None
    held: set[str] = set()
    for moment, name, address, came in sorted(moves):
        if address == FLOATING:
            (held.add if came else held.discard)(name)
            if len(held) > 1:
                since = since or moment
            elif since is not None:
                longest, since = max(longest, moment - since), None
    return longest
