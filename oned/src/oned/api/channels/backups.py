"""``GET /backup``: serves a backup of this server's applied state to administrators.

Any server can answer, preferably a follower. A subprocess writes one backup at a time. The response
carries its length and checksum, so that clients can detect truncation.

The server adds the zone's files and seals (encrypts) the backup, always for a key of its own
choice. A client may ask for the plain database instead, as ``onedb fsck`` does, and gets no files
then.
"""

import asyncio
import re
import signal
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from pathlib import Path
from typing import BinaryIO

import msgspec
import structlog
from aiohttp import web

from oned.api.channels.http_access import Refusal, authenticate, session_of
from oned.api.freshness import Tables
from oned.api.services import Services
from oned.base.errors import StorageError, describe
from oned.model.audit import describing
from oned.model.calls.failures import Code
from oned.storage.export import Export, run
from oned.storage.scratch import scratch_directory
from oned.storage.sealed.keys import Keyring
from oned.template import warnings

PATH = "/backup"
CHECKSUM_HEADER = "X-One-Checksum"
"""SHA-256 of the whole file, in hexadecimal."""

INDEX_HEADER = "X-One-Index"
"""Index of the last log entry in the backup."""

SERVER_HEADER = "X-One-Server"

CURRENT_HEADER = "X-One-Current"
"""``no`` if no leader has confirmed that the backup has every acknowledged write."""

FORM_HEADER = "X-One-Backup"
"""In a request: ``plain``, or ``started`` to start a temporary server on it before it is sealed."""

SEALED_HEADER = "X-One-Sealed"
"""The JSON header of the snapshot inside a sealed backup, which the client cannot read."""

DEPOSIT_HEADER = "X-One-Deposit"
"""In a request: the name of a deposit that must exist before the backup is taken."""

DEPOSIT_SECONDS = 150
"""How long a request waits for that file. The kubelet delivers a Secret within two minutes."""

_DEPOSIT_NAME = re.compile(r"[\w-]{1,128}\.age", re.ASCII)
SEALER = "oned.cli.server.sealer"

BLOCK = 256 * 1024
"""Bytes that are read and sent at a time."""

STALL_SECONDS = 60.0
"""A client that reads nothing for this long is dropped, since it blocks the next backup."""

_DOWNLOAD = describing.action("backup")
_log = structlog.get_logger()


class Backups:
    def __init__(self, services: Services) -> None:
        self._database = services.database
        self._services = services
        self._metrics = services.metrics
        self._now = services.sources.now
        self._lock = asyncio.Lock()

    async def answer(self, request: web.BaseRequest) -> web.StreamResponse:
        """Stream a backup, or return an HTTP error."""
        try:
            is_current = await self._authorize(request) is Tables.CURRENT
        except Refusal as refusal:
            return refusal.response
        async with self._lock:
            return await self._export_and_send(request, is_current=is_current)

    async def _authorize(self, request: web.BaseRequest) -> Tables:
        """Validate and audit a backup request, and return how current this server's tables are.

        Also waits for the deposit, if the request names one.

        Raises:
            Refusal: the request is invalid or not an administrator's, the deposit is missing, or
                another backup is running.
        """
        if request.method != "GET":
            raise Refusal(405, "A backup is asked for with GET", {"Allow": "GET"})
        # Without a leader this gives up: a backup of stale tables is better than none.
        tables = await self._services.freshness.catch_up()
        caller = await authenticate(
            self._services, session_of(request), self._services.clients.address(request)
        )
        if not caller.is_admin or caller.restricted:
            self._services.audit.note(caller, _DOWNLOAD, error=Code.AUTHORIZATION.name)
            raise Refusal(403, "Only oneadmin, or a user of its group, may take a backup")
        if request.headers.get(FORM_HEADER, "") not in ("", "plain", "started"):
            raise Refusal(400, f"{FORM_HEADER} must be plain or started")
        if deposit := request.headers.get(DEPOSIT_HEADER):
            with self._services.disconnects.watch(request.protocol):
                await self._wait_for_deposit(deposit)
        if self._lock.locked():
            raise Refusal(503, "Another backup is being made here", {"Retry-After": "10"})
        self._services.audit.note(caller, _DOWNLOAD)
        return tables

    async def _wait_for_deposit(self, name: str) -> None:
        """Wait up to ``DEPOSIT_SECONDS`` until the sealing key and the deposit ``name`` exist.

        Raises:
            Refusal: the name is invalid, or the wait timed out.
        """
        if not _DEPOSIT_NAME.fullmatch(name):
            raise Refusal(400, f"{DEPOSIT_HEADER} must be a file name that ends in .age")
        keyring = Keyring.of(self._services.config.path)
        for _ in range(DEPOSIT_SECONDS):
            if keyring.seals() and await asyncio.to_thread(Path(keyring.folder, name).exists):
                return
            await asyncio.sleep(1)
        raise Refusal(503, f"{keyring.folder} lacks the sealing key or the deposit {name}")

    async def _export_and_send(
        self, request: web.BaseRequest, *, is_current: bool
    ) -> web.StreamResponse:
        """Take a backup, stream it to the client, and record the outcome in the metrics.

        Returns the response, which is HTTP 503 if no backup could be taken. ``is_current`` means
        that this server has every acknowledged write, and is reported in a header.
        """
        started = self._now()
        size = 0
        try:
            async with AsyncExitStack() as stack:
                with self._services.disconnects.watch(request.protocol):
                    taking = self._take(request.headers.get(FORM_HEADER, ""))
                    path, export, headers = await stack.enter_async_context(taking)
                headers += [
                    (SERVER_HEADER, str(self._database.status().server_id)),
                    (CURRENT_HEADER, "yes" if is_current else "no"),
                ]
                response, is_complete = await _send(request, path, export, headers)
                size = export.size if is_complete else 0
                return response
        except (StorageError, OSError) as error:
            return Refusal(503, f"No backup could be made: {error}").response
        finally:
            outcome = "success" if size else "failed"
            self._metrics.backup(outcome, self._now() - started, size)

    @asynccontextmanager
    async def _take(self, form: str) -> AsyncIterator[tuple[Path, Export, list[tuple[str, str]]]]:
        """Write a temporary backup, and yield its path, its metadata and extra response headers.

        The backup is sealed unless ``form`` is "plain", or release 0.7 could not open it. Only a
        sealed one has extra headers.
        """
        settings = self._services.config.path
        async with self._database.backup() as (path, export):
            if form == "plain" or not Keyring.of(settings).seals_at(self._services.level):
                yield path, export, []
                return
            # In the state directory, where a starting server removes abandoned ones.
            with scratch_directory(path.parent.parent) as directory:
                target = Path(directory) / "zone.bck"
                arguments = map(str, (settings, path, target, form))
                sealed = await run(SEALER, *arguments, stop=signal.SIGTERM)
                headers = [("Warning", text) for text in warnings.to_headers(sealed.warnings)]
                headers.append((SEALED_HEADER, msgspec.json.encode(sealed.header).decode()))
                yield target, sealed, headers


async def _send(
    request: web.BaseRequest, path: Path, export: Export, headers: list[tuple[str, str]]
) -> tuple[web.StreamResponse, bool]:
    """Stream the backup at ``path``, with its checksum and log index in the headers.

    Returns the response, and whether it was sent completely. If not, the connection has been
    aborted.
    """
    response = web.StreamResponse(
        headers=[
            (CHECKSUM_HEADER, export.checksum),
            (INDEX_HEADER, str(export.header.index)),
            *headers,
        ]
    )
    response.content_type = "application/octet-stream"
    response.content_length = export.size
    loop = asyncio.get_running_loop()
    file: BinaryIO = await loop.run_in_executor(None, path.open, "rb")
    try:
        await response.prepare(request)
        await _write(response, file, export.size)
    except (OSError, TimeoutError) as error:
        # The headers are already sent, so aborting is the only way to report the error.
        _log.warning("a backup was not sent to its end", error=describe(error))
        response.force_close()
        with suppress(OSError):
            if request.transport is not None:
                request.transport.abort()
        return response, False
    finally:
        file.close()
    return response, True


async def _write(response: web.StreamResponse, file: BinaryIO, size: int) -> None:
    """Send a file to its end.

    Raises:
        OSError: the client has disconnected, or the file's size differs from ``size``.
        TimeoutError: the client has stopped reading.
    """
    loop = asyncio.get_running_loop()
    while block := await loop.run_in_executor(None, file.read, BLOCK):
        async with asyncio.timeout(STALL_SECONDS):
            await response.write(block)
        size -= len(block)
    if size:
        raise OSError("the file has another size than it had")
    async with asyncio.timeout(STALL_SECONDS):
        await response.write_eof()
