"""The request with which a restored zone checks whether its original still runs.

This has the client and the handler. The request carries no credentials, because the original's
addresses may belong to anyone by now.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress

import aiohttp
import msgspec
from aiohttp import web
from yarl import URL

from oned.config.archive import ArchiveSettings
from oned.errors import StorageError
from oned.model import activation
from oned.model.tables import zone_history
from oned.node import Node
from oned.raft.types import NO_SERVER
from oned.resources.zone.restores.original import Answer
from oned.server import compat

PATH = "/history"

ANSWER_SECONDS = 5.0
ELECTION_SECONDS = 5.0
"""How long to wait for a server without a leader to elect one."""

_AGAIN_SECONDS = 0.5
_BYTES_MAX = 64 * 1024


async def answer(
    node: Node, _request: web.BaseRequest, *, archive: ArchiveSettings | None = None
) -> web.Response:
    """Serve ``PATH`` on the API port."""
    is_usable = node.database != "foreign" and not node.is_removed
    history = node.lineage.history
    with suppress(StorageError):
        history = history and zone_history.read(node.store)
        is_usable = is_usable and activation.inactive_copy(node.store) is None
    has_leader = node.core.is_leading or node.core.leader_id != NO_SERVER
    found = Answer(history=history if is_usable else "", has_leader=has_leader)
    if is_usable:  # for a standby's drill, and to choose among survivors
        found["applied"] = node.core.applied
        found["archive_seconds"] = archive.interval_seconds if archive else 0
        found["last"] = node.core.log.last_term, node.core.log.last_index
    return web.json_response(found)


async def ask(endpoint: str) -> Answer | None:
    """Ask the server at an XML-RPC URL. Return None if no server answers."""
    found = await _ask_once(endpoint)
    with suppress(TimeoutError):
        async with asyncio.timeout(ELECTION_SECONDS):
            while found and found["history"] and not found["has_leader"]:
                await asyncio.sleep(_AGAIN_SECONDS)
                found = await _ask_once(endpoint)
    return found


async def _ask_once(endpoint: str) -> Answer | None:
    with suppress(aiohttp.ClientError, OSError, ValueError):
        # A copy need not have the original's CA, and a false answer only keeps it inactive.
        connector = aiohttp.TCPConnector(ssl=False)
        async with (
            asyncio.timeout(ANSWER_SECONDS),
            aiohttp.ClientSession(connector=connector) as session,
        ):
            url = URL(endpoint).with_user(None)
            with suppress(msgspec.MsgspecError):
                body = await _body(session, "GET", url.with_path(PATH))
                return msgspec.json.decode(body, type=Answer)
            return compat.read_refusal(await _body(session, "POST", url, compat.ANONYMOUS_CALL))
    return None


async def _body(
    session: aiohttp.ClientSession, method: str, url: URL, data: str | None = None
) -> bytes:
    async with session.request(method, url, data=data, allow_redirects=False) as response:
        try:
            return await response.content.readexactly(_BYTES_MAX)
        except asyncio.IncompleteReadError as whole:
            return whole.partial
