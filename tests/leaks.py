"""Plants secrets in a zone, and searches its network, events, backup and archive for them.

Each search has a control, which shows that it finds what is there.
"""

import base64
import hashlib
import re
import secrets
import socket
import threading
import zlib
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, replace
from pathlib import Path

import pyrage
import zmq

from lab.processes import wait_until
from oned.storage.sealed.keys import Keyring, RecoveryKey
from tests.namespaces import Api, Refused, inside

SECONDS = 60
EVENTS_PORT = 2101
_SO_RCVBUFFORCE = 33
_ARPHRD_LOOPBACK = 772
_LAYERS = 3


def _forms(data: bytes, layers: int = _LAYERS) -> Iterator[bytes]:
    """Yield the data, and what anybody can unpack from it: gzip and base64, within each other."""
    yield data
    if not layers:
        return
    for found in re.finditer(b"\x1f\x8b\x08", data):
        with suppress(zlib.error):
            yield from _forms(zlib.decompressobj(31).decompress(data[found.start() :]), layers - 1)
    for text in re.findall(rb"[A-Za-z0-9+/]{24,}", data):
        for start in range(4):  # It may follow a header that ends with such characters.
            yield from _forms(base64.b64decode(text[start:] + b"A" * ((start - len(text)) % 4)), 0)


def search(data: bytes, wanted: Mapping[str, str]) -> set[str]:
    """Return the names of the ``wanted`` texts that the data reveals, also as a plain SHA-256."""
    everything = b"\0".join(_forms(data))
    return {
        name
        for name, text in wanted.items()
        if text.encode() in everything
        or hashlib.sha256(text.encode()).hexdigest().encode() in everything
    }


class Capture:
    """Records the frames on the interfaces of some network namespaces, until ``close``."""

    def __init__(self, *networks: Path, with_loopback: bool = True) -> None:
        self._with_loopback = with_loopback
        self._frames: list[bytes] = []
        self._closing = threading.Event()
        self._threads = []
        for network in networks:
            with inside(network):
                tap = socket.socket(
                    socket.AF_PACKET, socket.SOCK_RAW, socket.htons(socket.ETH_P_ALL)
                )
            tap.setsockopt(socket.SOL_SOCKET, _SO_RCVBUFFORCE, 64 << 20)
            tap.settimeout(0.1)
            self._threads.append(threading.Thread(target=self._record, args=(tap,), daemon=True))
            self._threads[-1].start()

    def _record(self, tap: socket.socket) -> None:
        with tap:
            while not self._closing.is_set():
                with suppress(TimeoutError):
                    frame, (*_, hardware, _address) = tap.recvfrom(1 << 18)
                    if self._with_loopback or hardware != _ARPHRD_LOOPBACK:
                        self._frames.append(frame)

    def content(self) -> bytes:
        """Return the frames so far. Virtual interfaces do not split a short message."""
        return b"\0".join(self._frames[:])

    def close(self) -> None:
        self._closing.set()
        for thread in self._threads:
            thread.join()


@contextmanager
def _subscribed(network: Path, port: int) -> Iterator[Callable[[], bytes]]:
    """Subscribe to all events of a server. The function returns those that have come so far."""
    with zmq.Context() as context:
        with inside(network):  # The first socket starts the thread that connects.
            subscriber = context.socket(zmq.SUB)
        received: list[bytes] = []

        def receive() -> bytes:
            while subscriber.poll(0):
                received.extend(subscriber.recv_multipart())
            return b"\0".join(received)

        with subscriber:
            subscriber.linger = 0
            subscriber.subscribe(b"")
            subscriber.connect(f"tcp://127.0.0.1:{port}")
            yield receive


@dataclass(frozen=True)
class Zone:
    """A zone with an archive, whichever way it was made.

    Attributes:
        follower: a follower's API, with HTTPS.
        session: oneadmin's credentials.
        capture: has been recording the servers' network.
        publishers: the network namespace and the event port of each server.
        back_up: takes a backup as an administrator would, and returns its content.
        archive: the archive's directory.
        key: opens the backup and the archive.
    """

    follower: Api
    session: str
    capture: Capture
    publishers: Sequence[tuple[Path, int]]
    back_up: Callable[[], bytes]
    archive: Path
    key: RecoveryKey

    def opened(self, sealed: bytes) -> bytes:
        """Return the decrypted content of a sealed file."""
        return bytes(pyrage.decrypt(sealed, self.key.identities))

    def archived(self) -> list[bytes]:
        """Return the content of each complete file of the archive."""
        files = (*self.archive.rglob("*.bck"), *self.archive.rglob("*.gz"))
        return [path.read_bytes() for path in files]


def derived_key(one_key: Path) -> RecoveryKey:
    """Return the key that opens the files of a zone without a recovery key."""
    return Keyring(one_keys=(str(one_key),)).derived_key()


def plant(api: Api, admin: str, planted: Mapping[str, str]) -> None:
    """Create a user with the password and the token, who creates a VM with the context secret."""
    api.call(admin, "user.allocate", "ann", planted["password"], "core")
    api.call(f"ann:{planted['password']}", "user.login", "ann", planted["token"], -1, -1)
    session = f"ann:{planted['token']}"
    context = f'CONTEXT=[DATABASE_LOGIN="{planted["context"]}"]'
    text = f"NAME={planted['name']} CPU=1 MEMORY=64 {context}"
    vm = api.call(session, "vm.allocate", text, True)
    assert planted["context"] in api.call(session, "vm.info", vm)


def assert_nothing_leaks(zone: Zone) -> None:
    """Plant a password, a token and a context secret through the follower, and find none.

    The VM's name is no secret, and shows that the events were searched.
    """
    planted = {name: secrets.token_hex(16) for name in ("password", "token", "context", "name")}

    def found(*contents: bytes) -> set[str]:
        return {name for content in contents for name in search(content, planted)}

    with ExitStack() as stack:
        events = [stack.enter_context(_subscribed(*each)) for each in zone.publishers]

        def all_publish() -> bool:
            zone.follower.call(zone.session, "vm.allocate", "CPU=1 MEMORY=64", True)
            return all(receive() for receive in events)

        wait_until(all_publish, "each subscriber is connected", SECONDS)
        plant(zone.follower, zone.session, planted)
        wait_until(lambda: all(found(receive()) for receive in events), "the VM's event", SECONDS)
        backup = zone.back_up()
        wait_until(
            lambda: "context" in found(*map(zone.opened, zone.archived())),
            "the archive has the VM",
            SECONDS,
        )
        assert [found(receive()) for receive in events] == [{"name"}] * len(events)

    files = (path.read_bytes() for path in zone.archive.rglob("*") if path.is_file())
    assert found(backup, *files) == set()
    # Even with the key, only the context can be read: credentials are protected.
    assert found(zone.opened(backup)) == {"name", "context"}
    assert found(*map(zone.opened, zone.archived())) == {"name", "context"}

    # On loopback, the capture also has the events.
    assert found(zone.capture.content()) <= {"name"}
    with suppress(Refused):
        replace(zone.follower, authority="").call(" ".join(planted.values()), "system.version")
    wait_until(lambda: found(zone.capture.content()) == {*planted}, "plain HTTP is seen", SECONDS)
