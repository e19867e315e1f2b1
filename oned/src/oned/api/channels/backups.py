"""``GET /backup``: serves a backup of this server's applied state to administrators.

Any server can answer, preferably a follower. A subprocess writes one backup at a time. The response
carries its length and checksum, so that clients can detect truncation.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from pathlib import Path
from typing import BinaryIO

import structlog
from aiohttp import web

from oned.api.channels.http_access import Refusal, authenticate, session_of
from oned.api.freshness import Tables
from oned.api.services import Services
from oned.errors import StorageError, describe
from oned.model.audit import describing
from oned.model.calls.failures import Code
from oned.storage.export import Export

PATH = "/backup"
CHECKSUM_HEADER = "X-One-Checksum"
"""SHA-256 of the whole file, in hexadecimal."""

INDEX_HEADER = "X-One-Index"
"""Index of the last log entry in the backup."""

SERVER_HEADER = "X-One-Server"

CURRENT_HEADER = "X-One-Current"
"""``no`` if no leader has confirmed that the backup has every acknowledged write."""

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
        """Refuse all but administrators, and return how current this server's tables are."""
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
        if self._lock.locked():
            raise Refusal(503, "Another backup is being made here", {"Retry-After": "10"})
        self._services.audit.note(caller, _DOWNLOAD)
        return tables

    async def _export_and_send(
        self, request: web.BaseRequest, *, is_current: bool
    ) -> web.StreamResponse:
        started, size = self._now(), 0
        try:
            async with self._database.backup() as (path, export):
                response, whole = await _send(
                    request, path, export, self._database.status().server_id, is_current=is_current
                )
                size = export.size if whole else 0
                return response
        except StorageError as error:
            return Refusal(503, f"No backup could be made: {error}").response
        finally:
            outcome = "success" if size else "failed"
            self._metrics.backup(outcome, self._now() - started, size)


async def _send(
    request: web.BaseRequest, path: Path, export: Export, server_id: int, *, is_current: bool
) -> tuple[web.StreamResponse, bool]:
    """Stream the file. Return the response, and whether it was sent completely."""
    response = web.StreamResponse(
        headers={
            CHECKSUM_HEADER: export.checksum,
            INDEX_HEADER: str(export.header.index),
            SERVER_HEADER: str(server_id),
            CURRENT_HEADER: "yes" if is_current else "no",
        }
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
