"""Resolves names, and falls back to their last addresses while DNS fails or hangs.

DNS wins whenever it answers. A remembered address may belong to another machine by now, so a caller
must authenticate the other end before it sends a secret.

Like the C library's resolver, the two instances belong to the process. Each has its own threads, so
lookups for a thousand hosts delay neither those for servers nor the event loop's thread pool.
"""

import asyncio
import ipaddress
import math
import socket
import threading
import time
from collections import deque
from collections.abc import Callable, Collection
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

import msgspec
import structlog
from aiohttp.abc import AbstractResolver, ResolveResult

from oned.base.errors import PeerError
from oned.net.pki.files import PRIVATE, write

MAX_WAIT_SECONDS = 0.1
"""How long the lookup of a known name may take before its last addresses are used."""

HANG_SECONDS = 2.0
"""A lookup that runs for longer counts as failed, until it succeeds."""

NAMES_MAX = 20_000
"""Beyond this, the name that was looked up longest ago is forgotten."""

NO_SUCH_NAME = "no such name"

_log = structlog.get_logger()


class Resolved(NamedTuple):
    """A name's addresses. ``is_remembered``: DNS has not confirmed them just now."""

    addresses: tuple[str, ...]
    is_remembered: bool = False


@dataclass(slots=True)
class _Name:
    """A name's last addresses, its running lookup, and the outcome of the previous one."""

    addresses: tuple[str, ...] = ()
    lookup: Future[None] | None = None
    asked_at: float = -math.inf
    failure: str = ""
    was_slow: bool = False


def is_address(host: str) -> bool:
    """Whether ``host`` is an IP address rather than a name."""
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True


def _ask_system(host: str) -> tuple[str, ...]:
    """Return the distinct IP addresses of ``host`` from ``getaddrinfo``, which blocks."""
    answers = socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)
    # Unlike the address itself, this includes the interface of a link-local one.
    flags = socket.NI_NUMERICHOST | socket.NI_NUMERICSERV
    places = [place for *_, place in answers]
    return tuple(dict.fromkeys(socket.getnameinfo(place, flags)[0] for place in places))


class Resolver:
    """Runs one lookup for each name at a time, in daemon threads, which cannot delay the exit.

    Args:
        threads: the most lookups at a time.
        ask: looks up a name, and blocks.
    """

    def __init__(self, threads: int, ask: Callable[[str], tuple[str, ...]] = _ask_system) -> None:
        self._free_threads = threads
        self._ask = ask
        self._lock = threading.Lock()
        # Not ``cachetools``, whose caches cannot be read without the lock.
        self._names: dict[str, _Name] = {}
        self._queue: deque[tuple[str, _Name]] = deque()
        self._file: Path | None = None
        self._is_unsaved = self._is_saving = False

    def keep_in(self, file: Path) -> None:
        """Load the addresses in ``file``, and save changes there. A damaged file is replaced."""
        self._file = file
        try:
            stored = msgspec.json.decode(file.read_bytes(), type=dict[str, tuple[str, ...]])
        except FileNotFoundError:
            return
        except (OSError, ValueError, msgspec.MsgspecError) as error:
            _log.warning("remembered addresses are unusable", file=str(file), error=str(error))
            return
        with self._lock:
            for host, addresses in stored.items():
                self._names.setdefault(host, _Name(tuple(filter(is_address, addresses))))

    def remembered(self, host: str) -> tuple[str, ...]:
        """Return the last addresses of a name, without a lookup."""
        return self._names.get(host, _Name()).addresses

    def failure(self, host: str) -> str:
        """Return the reason why the latest lookup of a name failed or hangs, or "" if none."""
        name = self._names.get(host, _Name())
        hangs = name.lookup is not None and time.monotonic() - name.asked_at > HANG_SECONDS
        return name.failure or ("DNS does not answer" if hangs else "")

    def failing(self, seconds: float) -> list[str]:
        """Return the names with remembered addresses whose lookup in the last ``seconds``
        failed.
        """
        since = time.monotonic() - seconds
        hosts = []
        with self._lock:
            for host, name in reversed(self._names.items()):
                if name.asked_at < since:
                    break
                if name.addresses and self.failure(host):
                    hosts.append(host)
        return hosts

    def learn(self, host: str, address: str) -> None:
        """Remember ``address``, which ``host`` itself has reported, as that name's only address.

        Does nothing unless the name's DNS lookups are failing, and ``address`` is an IP address.
        """
        with self._lock:
            if self.failure(host) and is_address(address):
                self._remember(self._names[host], (address,))

    def refresh(self, host: str, *, max_age: float) -> None:
        """Start a lookup in the background, unless one began within ``max_age`` seconds."""
        if time.monotonic() - self._names.get(host, _Name()).asked_at >= max_age:
            self._start(host)

    async def resolve(self, host: str, *, max_age: float = 0.0) -> Resolved:
        """Return a name's addresses from DNS, or the remembered ones if DNS fails or is slow.

        With remembered addresses, this waits at most ``MAX_WAIT_SECONDS``. An answer is reused for
        ``max_age`` seconds.

        Raises:
            socket.gaierror: no address is remembered, and the lookup has failed.
        """
        name = self._names.get(host)
        if name is None or not name.addresses:
            return Resolved(await self.look_up(host))
        self.refresh(host, max_age=0.0 if name.failure else max_age)
        max_wait = name.asked_at + MAX_WAIT_SECONDS - time.monotonic()
        if (lookup := name.lookup) is not None and max_wait > 0 and not name.was_slow:
            with suppress(TimeoutError):
                async with asyncio.timeout(max_wait):
                    await asyncio.wrap_future(lookup)
        with self._lock:
            is_late = lookup is not None and name.lookup is lookup
            return Resolved(name.addresses, is_late or bool(name.failure))

    async def look_up(self, host: str) -> tuple[str, ...]:
        """Return the answer of DNS, however long it takes.

        Raises:
            socket.gaierror: the lookup has failed.
        """
        if is_address(host):
            return (host,)
        name = self._start(host)
        if (lookup := name.lookup) is not None:
            await asyncio.wrap_future(lookup)
        if failure := name.failure:
            raise socket.gaierror(socket.EAI_FAIL, f"cannot resolve {host}: {failure}")
        return name.addresses

    def _start(self, host: str) -> _Name:
        """Queue a lookup of ``host``, unless one is pending, and return the name's cache entry.

        Start a worker thread if the limit allows, and evict the oldest entry of a full cache.
        """
        with self._lock:
            name = self._names.get(host, _Name())
            if name.lookup is not None:
                return name
            if self._free_threads:
                threading.Thread(target=self._work, name="resolve", daemon=True).start()
                self._free_threads -= 1
            name.lookup = Future()
            name.asked_at = time.monotonic()
            name.lookup.set_running_or_notify_cancel()  # so that no waiter cancels it for all
            self._queue.append((host, name))
            self._names.pop(host, None)  # They are ordered by ``asked_at``.
            self._names[host] = name
            if len(self._names) > NAMES_MAX:
                del self._names[next(iter(self._names))]
            return name

    def _work(self) -> None:
        """Run queued lookups in this thread, storing each result, until the queue is empty."""
        while True:
            with self._lock:
                if not self._queue:
                    self._free_threads += 1
                    return
                host, name = self._queue.popleft()
            addresses, failure = self._outcome(host)
            with self._lock:
                lookup = name.lookup
                name.failure = failure
                name.was_slow = time.monotonic() - name.asked_at > MAX_WAIT_SECONDS
                self._remember(name, addresses or name.addresses)
                name.lookup = None
            assert lookup is not None
            lookup.set_result(None)

    def _outcome(self, host: str) -> tuple[tuple[str, ...], str]:
        """Look up a name, and return (its addresses, "") or ((), the reason for the failure)."""
        try:
            return self._ask(host), ""
        except ValueError:
            return (), NO_SUCH_NAME
        except OSError as error:
            is_absent = error.errno in (socket.EAI_NONAME, socket.EAI_NODATA)
            return (), NO_SUCH_NAME if is_absent else error.strerror or "DNS fails"

    def _remember(self, name: _Name, addresses: tuple[str, ...]) -> None:
        """Set a name's addresses, and have them saved. The caller holds the lock."""
        self._is_unsaved |= set(addresses) != set(name.addresses)
        name.addresses = addresses
        if self._is_unsaved and self._file is not None and not self._is_saving:
            # In its own thread, so that a stuck disk stops no lookup.
            threading.Thread(target=self._save, args=(self._file,), daemon=True).start()
            self._is_saving = True

    def _save(self, file: Path) -> None:
        """Write all remembered addresses to ``file``, repeating while there are unsaved changes.

        A failed write is logged, and retried after the next lookup.
        """
        while True:
            with self._lock:
                self._is_saving = self._is_unsaved
                self._is_unsaved = False
                if not self._is_saving:
                    return
                known = {
                    host: name.addresses for host, name in self._names.items() if name.addresses
                }
            try:
                write(file, msgspec.json.encode(known), PRIVATE)
            except PeerError as error:
                _log.debug("addresses are not saved yet", error=str(error))
                with self._lock:  # The next lookup tries again.
                    self._is_saving = False
                    self._is_unsaved = True
                return


SERVERS = Resolver(threads=64)
"""For the servers of this zone, and of its federation."""

HOSTS = Resolver(threads=8)
"""For the hosts that run VMs or hold datastores."""


class ServerResolver(AbstractResolver):
    """``SERVERS`` for an aiohttp connector, whose own cache must be off.

    Args:
        confirmed: for connections that do not authenticate the other end. It returns the remembered
            addresses of a name that are safe to use.
        max_age: see ``Resolver.resolve``.
    """

    def __init__(
        self, confirmed: Callable[[str], Collection[str]] | None = None, *, max_age: float = 0.0
    ) -> None:
        self._confirmed = confirmed
        self._max_age = max_age

    async def resolve(
        self,
        host: str,
        port: int = 0,
        family: socket.AddressFamily = socket.AF_UNSPEC,  # noqa: ARG002
    ) -> list[ResolveResult]:
        """Resolve ``host`` with the process's resolver for servers, in aiohttp's format.

        If DNS fails or is slow, the remembered addresses are returned. But a resolver with a
        ``confirmed`` callback then returns only the addresses that the callback reports as safe,
        and waits for DNS if there are none.
        """
        addresses, is_remembered = await SERVERS.resolve(host, max_age=self._max_age)
        if is_remembered and self._confirmed is not None:
            addresses = tuple(self._confirmed(host)) or await SERVERS.look_up(host)
        return [
            ResolveResult(
                hostname=host,
                host=address,
                port=port,
                family=socket.AF_INET6 if ":" in address else socket.AF_INET,
                proto=0,
                flags=socket.AI_NUMERICHOST | socket.AI_NUMERICSERV,
            )
            for address in addresses
        ]

    async def close(self) -> None:
        """Do nothing: ``SERVERS`` outlives the connector."""
