"""Snapshots between peers, over HTTP: a stream that breaks resumes where it stopped."""

import asyncio
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Protocol

import aiohttp
from aiohttp import web

from oned.base.errors import PeerError

BLOCK = 128 << 10
BYTES_A_SECOND = 48 << 20
"""The rate limit of a stream, which protects the leader's CPU, network and disk."""

STALL_SECONDS = 10.0
"""A stream without progress for this long is aborted.

A frozen or disconnected peer does not close the connection, which would block all later streams to
it.
"""

ANSWER_SECONDS = 300.0
"""How long the sender waits for the answer, which comes after the snapshot is installed."""


class SnapshotEvents(Protocol):
    """The receiver's callbacks."""

    def snapshot_offset(self, name: str, checksum: str) -> int:
        """Return how many bytes of this snapshot were already received.

        Raises:
            PeerError: it is refused.
        """
        ...

    async def snapshot_received(
        self, name: str, headers: Mapping[str, str], offset: int, blocks: AsyncIterator[bytes]
    ) -> int:
        """Store and install a streamed snapshot, and return its last index.

        Raises:
            PeerError: it is refused or damaged.
        """
        ...


def routes(events: SnapshotEvents, peer: Callable[[web.Request], str]) -> list[web.RouteDef]:
    """Return the receiver's routes.

    ``peer`` authenticates a request and returns the sender's name.
    """

    async def tell_offset(request: web.Request) -> web.Response:
        """Answer a GET with the number of bytes already received, or with 409 if refused."""
        name = peer(request)
        try:
            offset = events.snapshot_offset(name, request.match_info["checksum"])
        except PeerError as error:
            return web.json_response({"error": str(error)}, status=409)
        return web.json_response({"offset": offset})

    async def receive(request: web.Request) -> web.Response:
        """Install the snapshot in a PUT, and answer with the log index, or with 409 if refused."""
        name = peer(request)
        headers = {**request.headers, "checksum": request.match_info["checksum"]}
        try:
            offset = int(request.query.get("offset", "0"))
            index = await events.snapshot_received(name, headers, offset, _received(request))
        except (PeerError, ValueError) as error:
            return web.json_response({"error": str(error)}, status=409)
        return web.json_response({"index": index})

    path = "/snapshot/{checksum:[0-9a-f]{64}}"
    return [web.get(path, tell_offset), web.put(path, receive)]


async def send(
    session: aiohttp.ClientSession,
    url: str,
    path: Path,
    headers: Mapping[str, str],
    *,
    connect_seconds: float,
) -> int:
    """Send the part of a file that the receiver lacks, and return the receiver's new index.

    Raises:
        PeerError: the receiver refused it.
        TimeoutError: the stream has stalled.
    """
    timeout = aiohttp.ClientTimeout(total=None, sock_connect=connect_seconds)
    async with asyncio.timeout(STALL_SECONDS) as deadline:
        async with session.get(url, timeout=timeout, allow_redirects=False) as response:
            offset = await _answer(response, "offset")
        async with session.put(
            url,
            params={"offset": str(offset)},
            data=_blocks(path, offset, deadline),
            headers=dict(headers),
            timeout=timeout,
            allow_redirects=False,
        ) as response:
            return await _answer(response, "index")


async def _answer(response: aiohttp.ClientResponse, name: str) -> int:
    """Return the integer in the field ``name`` of a peer's JSON answer.

    Raises:
        PeerError: the peer refused the request.
    """
    answer = await response.json()
    if response.status != 200:  # noqa: PLR2004
        raise PeerError(str(answer.get("error", response.reason)))
    return int(answer[name])


async def _received(request: web.Request) -> AsyncIterator[bytes]:
    """Yield the request's body in blocks.

    Raises:
        PeerError: no data has arrived for ``STALL_SECONDS``.
    """
    while True:
        try:
            async with asyncio.timeout(STALL_SECONDS):
                block = await request.content.read(BLOCK)
        except TimeoutError:
            raise PeerError("the snapshot stream has stalled") from None
        if not block:
            return
        yield block


async def _blocks(path: Path, offset: int, deadline: asyncio.Timeout) -> AsyncIterator[bytes]:
    """Yield the rest of a file at the rate limit. Each block extends the deadline."""
    loop = asyncio.get_running_loop()
    started = loop.time()
    sent = 0
    with path.open("rb") as file:
        file.seek(offset)
        while block := await loop.run_in_executor(None, file.read, BLOCK):
            _extend(deadline, STALL_SECONDS)
            yield block
            sent += len(block)
            await asyncio.sleep(started + sent / BYTES_A_SECOND - loop.time())
    _extend(deadline, ANSWER_SECONDS)


def _extend(deadline: asyncio.Timeout, seconds: float) -> None:
    """Move the deadline to ``seconds`` from now, unless it is no longer active."""
    # aiohttp reads the blocks in a task of its own, which may run once more after the deadline.
    with suppress(RuntimeError):
        deadline.reschedule(asyncio.get_running_loop().time() + seconds)
