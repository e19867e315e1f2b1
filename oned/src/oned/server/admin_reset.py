"""Serves ``oned reset-admin``, which restores oneadmin's login without any credential.

The command proves that it runs as the server's account, or as root, with a *permit*: an empty file
in the state directory, named after the SHA-256 of its request. The server deletes the permit, and
has the leader make the change. So nothing secret is stored, and a request works only once.
"""

import asyncio
import hashlib
import os
from pathlib import Path

import msgspec
from aiohttp import web

from oned.api.channels.http_access import Refusal
from oned.api.peer_calls import Procedure
from oned.api.server import ApiServer
from oned.config import Environment
from oned.model.access.callers import SERVER
from oned.model.calls.failures import Failure
from oned.resources.zone.credentials.admin_reset import RESET

PATH = "/reset-admin"

_BYTES_MAX = 32 * 1024
_READ_SECONDS = 5.0


class ResetRequest(msgspec.Struct, frozen=True):
    """The new login, from the named ``server``. The random ``nonce`` makes it unguessable."""

    server: str
    name: str
    password: str
    removes_factor: bool
    nonce: str


_RESET_ADMIN = Procedure("reset-admin", ResetRequest, type(None), writes=True, is_idempotent=True)


def permit_path(environment: Environment, body: bytes) -> Path:
    """Return the path of the permit for an encoded ``ResetRequest``."""
    return environment.var / f".reset-admin-{hashlib.sha256(body).hexdigest()}"


def serve(api: ApiServer, environment: Environment) -> None:
    """Add the route to the API's port, and register the leader's handler."""

    async def reset(request: ResetRequest, _address: str) -> None:
        """Commit the reset. This runs on the leader."""
        arguments = [request.server, request.name, request.password, request.removes_factor]
        await api.changes.carry_out(RESET, arguments, SERVER, lambda: SERVER)

    async def answer(request: web.BaseRequest) -> web.Response:
        """Pass a request to the leader if it has a permit, and otherwise respond with 403."""
        body = await _read(request)
        if not (body and _use_permit(permit_path(environment, body))):
            return Refusal(403, "Run 'oned reset-admin' as this server's account").response
        leader = api.internals.dispatcher.leader
        try:
            await leader.call(_RESET_ADMIN, msgspec.json.decode(body, type=ResetRequest))
        except Failure as failure:
            return Refusal.of(failure).response
        return web.Response()

    api.peer_calls.serve(_RESET_ADMIN, reset)
    api.add_route(PATH, answer)


async def _read(request: web.BaseRequest) -> bytes:
    """Return the request's body, or b"" if it is too long, too slow or broken."""
    if not 0 < (request.content_length or 0) <= _BYTES_MAX:
        return b""
    try:
        async with asyncio.timeout(_READ_SECONDS):
            return await request.read()
    except OSError, web.RequestPayloadError:
        return b""


def _use_permit(path: Path) -> bool:
    """Delete a permit and return True, if it exists and belongs to this account or to root.

    A hard link does not count, because it keeps the owner of somebody else's file.
    """
    try:
        status = path.lstat()
        if status.st_uid not in (0, os.geteuid()) or status.st_nlink != 1:
            return False
        path.unlink()
    except OSError:
        return False
    return True
