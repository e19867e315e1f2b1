"""The hostile clients, in their own process: ``python -m proof.hostile.clients URL SECONDS JSON``.

JSON is the result of ``prepare``. Some clients have no login, and some are ordinary users. Each
repeats one request that could stall a server or fill its memory.
"""

import asyncio
import json
import sys
import time
import xmlrpc.client
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from contextlib import asynccontextmanager, suppress
from typing import Any
from urllib.parse import urlsplit

from oned.transactions.throttle import BULK

CLIENTS = 60
ADDRESSES = 4
"""Source addresses of the clients, so that the per-address limit is not the only one tested."""

USERS = tuple(f"eve{number}" for number in range(4))
PASSWORD = "password"
TYPE = 666
DOCUMENTS = 16
DOCUMENT_BYTES = 1 << 20
MAX_WAIT_SECONDS = 5.0

type Stream = tuple[asyncio.StreamReader, asyncio.StreamWriter]


class Client:
    """One hostile client; ``own`` are documents of its user."""

    def __init__(self, number: int, host: str, port: int, own: Sequence[int]) -> None:
        self.number = number
        self.host, self.port = host, port
        self.session = f"{USERS[number % len(USERS)]}:{PASSWORD}"
        self.own = own

    @asynccontextmanager
    async def connection(self) -> AsyncIterator[Stream]:
        local = (f"127.0.1.{1 + self.number % ADDRESSES}", 0)
        reader, writer = await asyncio.open_connection(self.host, self.port, local_addr=local)
        try:
            yield reader, writer
        finally:
            writer.transport.abort()

    async def send(self, body: bytes, *, hold_back: int = 0, read: bool = True) -> None:
        """A request, and its answer to the end."""
        async with self.connection() as (reader, writer):
            head = f"POST /RPC2 HTTP/1.0\r\nHost: a\r\nContent-Length: {len(body)}\r\n\r\n".encode()
            writer.write(head + body[: len(body) - hold_back])
            if not read:
                await asyncio.sleep(MAX_WAIT_SECONDS)
            while read and await reader.read(1 << 18):
                pass

    async def call(self, method: str, *parameters: Any, read: bool = True) -> None:
        body = xmlrpc.client.dumps((self.session, *parameters), method).encode()
        await self.send(body, read=read)


async def elements(client: Client) -> None:
    await client.send(b"<methodCall>" + b"<a/>" * 500_000 + b"</methodCall>")


async def small_elements(client: Client) -> None:
    await client.send(b"<methodCall>" + b"<a/>" * 9_900 + b"</methodCall>")


async def held_back(client: Client) -> None:
    await client.send(b"x" * (2 << 20), hold_back=1)


async def held_back_by_a_user(client: Client) -> None:
    body = xmlrpc.client.dumps(
        (client.session, client.own[0], "x" * (3 << 19), 0), "one.document.update"
    )
    await client.send(body.encode(), hold_back=1)


async def idle(client: Client) -> None:
    connections = [client.connection() for _ in range(60)]
    for each in connections:
        _, writer = await each.__aenter__()
        writer.write(b"P")
    await asyncio.sleep(MAX_WAIT_SECONDS)
    for each in connections:
        await each.__aexit__(None, None, None)


async def no_http(client: Client) -> None:
    async with client.connection() as (reader, writer):
        writer.write(b"GET / HTTP/1.1\r\nHost: a\r\nAuthorization : Basic x\r\n\r\n")
        await reader.read()


async def guess(client: Client) -> None:
    body = xmlrpc.client.dumps((f"oneadmin:{time.monotonic()}",), "one.zonepool.info").encode()
    await client.send(body)


async def many_names(client: Client) -> None:
    await client.call("one.document.update", client.own[0], "A=[B=1]\n" * 2_000, 0)


async def many_entities(client: Client) -> None:
    await client.call("one.document.update", client.own[0], f"<T><A>{'&lt;' * 200_000}</A></T>", 0)


async def large(client: Client) -> None:
    await client.call("one.document.update", client.own[1], f'A="{"x" * (3 << 19)}"', 0)


async def just_below_bulk(client: Client) -> None:
    await client.call("one.document.allocate", f'A="{"x" * (BULK - 4096)}"', TYPE + 1)


async def write_again(client: Client) -> None:
    await client.call("one.document.lock", client.own[2], 1)


async def listing(client: Client) -> None:
    await client.call("one.documentpool.info", -2, -1, -1, TYPE)


async def listing_not_taken(client: Client) -> None:
    await client.call("one.documentpool.info", -2, -1, -1, TYPE, read=False)


ATTACKS: tuple[Callable[[Client], Awaitable[None]], ...] = (
    *(elements, small_elements, held_back, held_back_by_a_user, idle, no_http, guess),
    *(many_names, many_entities, large, write_again, listing, listing_not_taken, just_below_bulk),
)


async def attack(client: Client, until: float, counts: Counter[str]) -> None:
    """Run one client until the deadline. Being refused is expected."""
    work = ATTACKS[client.number % len(ATTACKS)]
    while time.monotonic() < until:
        with suppress(OSError, TimeoutError, asyncio.IncompleteReadError):
            async with asyncio.timeout(until - time.monotonic()):
                await work(client)
        counts[work.__name__] += 1


async def main(url: str, seconds: float, documents: list[list[int]]) -> None:
    """Run all clients, and print a one-line summary."""
    parts = urlsplit(url)
    assert parts.hostname
    assert parts.port
    until = time.monotonic() + seconds
    counts: Counter[str] = Counter()
    clients = [
        Client(number, parts.hostname, parts.port, documents[number % len(USERS)])
        for number in range(CLIENTS)
    ]
    await asyncio.gather(*(attack(client, until, counts) for client in clients))
    print(", ".join(f"{count} {name}" for name, count in counts.items()))


def prepare(url: str, session: str) -> list[list[int]]:
    """The users, and some documents of each: their ids."""
    text = f'NAME="a" A="{"x" * DOCUMENT_BYTES}"'
    with xmlrpc.client.ServerProxy(url) as proxy:
        one: Any = proxy.one
        for name in USERS:
            done = one.user.allocate(session, name, PASSWORD, "", [1])
            assert done[0], done
        return [
            list(allocated(DOCUMENTS, one.document.allocate, f"{name}:{PASSWORD}", text, TYPE))
            for name in USERS
        ]


def allocated(count: int, allocate: Callable[..., Any], *parameters: Any) -> Iterator[int]:
    """The ids of so many new objects.

    On a busy machine this alone may cost the leader its leadership, so that a call is retried.
    """
    tries = 2 * count
    while count:
        tries -= 1
        done = allocate(*parameters)
        assert done[0] or tries, done
        if done[0]:
            count -= 1
            yield done[1]


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1], float(sys.argv[2]), json.loads(sys.argv[3])))
