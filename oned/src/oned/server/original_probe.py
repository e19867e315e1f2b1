"""Implements the request with which a restored zone checks whether its original still runs.

This module has the client and the handler. The request carries no credentials, because the
original's addresses may belong to anyone by now.
"""

import asyncio
import xmlrpc.client
from contextlib import suppress

import aiohttp
import msgspec
from aiohttp import web
from yarl import URL

from oned.api.forwarding import NOT_RUN_HEADER
from oned.base.errors import StorageError
from oned.config.archive import ArchiveSettings
from oned.model import activation
from oned.model.tables import zone_history
from oned.net import protocols
from oned.node import Node
from oned.raft.types import NO_SERVER
from oned.resources.zone.restores.original import Answer

PATH = "/history"

ANSWER_SECONDS = 5.0
ELECTION_SECONDS = 5.0
"""How long to wait for a server without a leader to elect one."""

_AGAIN_SECONDS = 0.5
_BYTES_MAX = 64 * 1024

_ANONYMOUS_CALL = xmlrpc.client.dumps(("",), "one.zone.raftstatus")
_REFUSED_LOGIN = b"be authenticated, aborting call"
"""Part of OpenNebula's answer to that call. Only a server with a zone looks up the user."""

_REFUSED_PROTOCOL = (protocols.USE_HTTPS.status, protocols.NO_CERTIFICATE.status)


async def answer(
    node: Node, _request: web.BaseRequest, *, archive: ArchiveSettings | None = None
) -> web.Response:
    """Answer ``/history`` with this server's history, log position, and whether it has a leader.

    The history is empty, and the position omitted, if the server was removed, has another zone's
    database, or is itself in a restored zone that is not active.
    """
    is_usable = node.database != "foreign" and not node.is_removed
    history = node.lineage.history
    with suppress(StorageError):
        history = history and zone_history.read(node.store)
        is_usable = is_usable and activation.inactive_copy(node.store) is None
    has_leader = node.core.is_leading or node.core.leader_id != NO_SERVER
    reply = Answer(history=history if is_usable else "", has_leader=has_leader)
    if is_usable:  # for a standby's drill, and to choose among survivors
        reply["applied"] = node.core.applied
        reply["archive_seconds"] = archive.interval_seconds if archive else 0
        reply["last"] = node.core.log.last_term, node.core.log.last_index
    return web.json_response(reply)


async def ask(endpoint: str) -> Answer | None:
    """Return the ``/history`` answer of the server at an XML-RPC URL; None if none answers.

    If the server has a zone but no leader, keep asking for up to ``ELECTION_SECONDS``.
    """
    reply = await _ask_once(endpoint)
    with suppress(TimeoutError):
        async with asyncio.timeout(ELECTION_SECONDS):
            while reply and reply["history"] and not reply["has_leader"]:
                await asyncio.sleep(_AGAIN_SECONDS)
                reply = await _ask_once(endpoint)
    return reply


async def _ask_once(endpoint: str) -> Answer | None:
    """Request ``/history`` once, and return the answer, or None if there is no valid one.

    A live original may not give that answer, as behind a proxy that passes only XML-RPC on. So an
    endpoint that refuses an anonymous call as a zone does counts as alive, with no known history.
    So does one that refuses plain HTTP, as it may since the backup, unless it answers over HTTPS.
    """
    reply = None
    with suppress(aiohttp.ClientError, OSError, ValueError):
        # A copy need not have the original's CA, and a false answer only keeps it inactive.
        connector = aiohttp.TCPConnector(ssl=False)
        async with (
            asyncio.timeout(ANSWER_SECONDS),
            aiohttp.ClientSession(connector=connector) as session,
        ):
            url = URL(endpoint).with_user(None)
            body = await _body(session, "GET", url.with_path(PATH))
            if body is None:
                reply = Answer(history=None, has_leader=True)
                url = url.with_port(url.port).with_scheme("https")
                body = await _body(session, "GET", url.with_path(PATH))
            with suppress(msgspec.MsgspecError):
                return msgspec.json.decode(body or b"", type=Answer)
            if _REFUSED_LOGIN in (await _body(session, "POST", url, _ANONYMOUS_CALL) or b""):
                return Answer(history=None, has_leader=True)
    return reply


async def _body(
    session: aiohttp.ClientSession, method: str, url: URL, data: str | None = None
) -> bytes | None:
    """Send an HTTP request, and return up to ``_BYTES_MAX`` of the body, whatever the status.

    Return None if a server refuses plain HTTP.
    """
    async with session.request(method, url, data=data, allow_redirects=False) as response:
        if response.status in _REFUSED_PROTOCOL and NOT_RUN_HEADER in response.headers:
            return None
        try:
            return await response.content.readexactly(_BYTES_MAX)
        except asyncio.IncompleteReadError as short_read:
            return short_read.partial
