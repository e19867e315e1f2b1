"""``GET /backup``: serves a backup of this server's applied state to administrators.

Any server can answer, preferably a follower. A subprocess writes one backup at a time. The response
carries its length and checksum, so that clients can detect truncation.
"""

from __future__ import annotations

import asyncio
import base64
import binascii
from contextlib import suppress
from pathlib import Path
from typing import BinaryIO

import structlog
from aiohttp import web

from oned.api.auth import TooManyGuesses
from oned.api.freshness import REMOVED
from oned.api.services import Services
from oned.errors import StorageError
from oned.model.accounts import users
from oned.storage.export import Export

PATH = "/backup"
CHECKSUM_HEADER = "X-One-Checksum"
"""SHA-256 of the whole file, in hexadecimal."""

INDEX_HEADER = "X-One-Index"
"""Index of the last log entry in the backup."""

SERVER_HEADER = "X-One-Server"

BLOCK = 256 * 1024
"""Bytes that are read and sent at a time."""

STALL_SECONDS = 60.0
"""A client that reads nothing for this long is dropped, since it blocks the next backup."""

_CHALLENGE = {"WWW-Authenticate": 'Basic realm="OpenNebula"'}
_log = structlog.get_logger()


class Backups:
    """Answers requests for backups of one server."""

    def __init__(self, services: Services) -> None:
        self._database = services.database
        self._authenticator = services.authenticator
        self._freshness = services.freshness
        self._metrics = services.metrics
        self._now = services.sources.now
        self._under_way = asyncio.Lock()

    async def answer(self, request: web.BaseRequest) -> web.StreamResponse:
        """Stream a backup, or return an HTTP error."""
        if request.method != "GET":
            return _refusal(405, "A backup is asked for with GET", {"Allow": "GET"})
        # Without a leader, a backup of what this server has is better than none.
        await self._freshness.catch_up()
        if self._database.is_removed:
            return _refusal(503, REMOVED)
        try:
            refused = self._refusal_to(
                request.headers.get("Authorization", ""), request.remote or ""
            )
        except TooManyGuesses as error:
            return _refusal(429, str(error), {"Retry-After": str(error.seconds)})
        except StorageError as error:
            return _refusal(503, f"The database cannot be read: {error}")
        if refused is not None:
            return refused
        if self._under_way.locked():
            return _refusal(503, "Another backup is being made here", {"Retry-After": "10"})
        async with self._under_way:
            return await self._make(request)

    def _refusal_to(self, credentials: str, address: str) -> web.Response | None:
        """Return an HTTP error unless the credentials are an unrestricted administrator's."""
        session = _session(credentials)
        caller = None
        if session:
            caller = self._authenticator.caller(
                session,
                reader=self._database.reader,
                version=self._database.table_version(users.KIND.table),
                address=address,
            )
        if caller is None:
            return _refusal(401, "User or password is wrong", _CHALLENGE)
        if not caller.is_admin or caller.restricted:
            return _refusal(403, "Only oneadmin, or a user of its group, may take a backup")
        return None

    async def _make(self, request: web.BaseRequest) -> web.StreamResponse:
        started, size = self._now(), 0
        try:
            async with self._database.backup() as (path, export):
                response, whole = await _send(
                    request, path, export, self._database.status().server_id
                )
                size = export.size if whole else 0
                return response
        except StorageError as error:
            return _refusal(503, f"No backup could be made: {error}")
        finally:
            outcome = "success" if size else "failed"
            self._metrics.backup(outcome, self._now() - started, size)


async def _send(
    request: web.BaseRequest, path: Path, export: Export, server_id: int
) -> tuple[web.StreamResponse, bool]:
    """The response, and whether all of it was sent."""
    response = web.StreamResponse(
        headers={
            CHECKSUM_HEADER: export.checksum,
            INDEX_HEADER: str(export.header.index),
            SERVER_HEADER: str(server_id),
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
        _log.warning("a backup was not sent to its end", error=str(error))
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
        OSError: the client is gone, or the file has another size than ``size``.
        TimeoutError: the client takes nothing.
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


def _session(authorization: str) -> str:
    """Return ``user:password`` from an HTTP Basic header, or "" if the header is invalid."""
    scheme, _, token = authorization.partition(" ")
    if scheme.lower() != "basic":
        return ""
    try:
        return base64.b64decode(token, validate=True).decode()
    except (binascii.Error, ValueError):
        return ""


def _refusal(status: int, text: str, headers: dict[str, str] | None = None) -> web.Response:
    return web.Response(status=status, text=f"{text}\n", headers=headers)
