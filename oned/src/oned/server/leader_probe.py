"""Answers a client's *probe*, which asks who leads and whether a write may be repeated.

A probe is a GET of the API's own path with the header ``PROBE_HEADER``, so it passes every proxy
that calls pass. It needs no login. ``oned.cli.failover`` is the client.
"""

import time
from contextlib import suppress
from urllib.parse import urlsplit

from aiohttp import web

from oned.api.services import Services
from oned.base.addresses import is_loopback
from oned.base.errors import StorageError
from oned.node import Node


def keeps_receipts(services: Services) -> bool:
    """Return True if every write with an idempotency key leaves a receipt."""
    with suppress(StorageError):  # the store has reported it
        return services.keeps_receipts(at_master=False) and services.keeps_receipts(at_master=True)
    return False


async def answer(node: Node, services: Services, request: web.BaseRequest) -> web.Response:
    """Return what this server knows of its leader, as JSON.

    The servers' endpoints go only to a client that calls one of them, or that runs on this machine.
    Any other uses an address that follows the leader, and need not learn internal names.
    """
    status = node.status()
    endpoints = [member.endpoint for member in status.configuration.members]
    is_direct = is_loopback(services.clients.address(request)) or any(
        urlsplit(endpoint).netloc == request.host for endpoint in endpoints
    )
    reply = {
        "history": node.lineage.history,
        "term": status.term,
        "has_leader": status.serving and node.database == "ok" and not node.is_removed,
        "leader_seconds": node.roles.elections.age(time.monotonic()),
        "keeps_receipts": keeps_receipts(services),
        "servers": endpoints if is_direct else [],
    }
    return web.json_response(reply, headers={"Cache-Control": "no-store"})
