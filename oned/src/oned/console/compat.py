"""The private HTTP route by which consoles of 0.5 and earlier ask each other for a view.

It is translated to and from ``peers.READ_VIEW``, like the routes in ``oned.api.compat``.
"""

import asyncio
from typing import Any
from urllib.parse import urljoin

import msgspec
from aiohttp import web

from oned.api.forwarding import Forwarder
from oned.api.peer_calls import Cause, Destination, PeerFailure
from oned.api.services import Services
from oned.console import guards
from oned.console.peers import READ_VIEW, Question
from oned.model.calls.failures import Failure, lost

PATH = f"{guards.PATH}/peer"
"""Its requests need no check of their origin: the ticket is in the body, not in a cookie."""


async def ask_older_peer(
    forwarder: Forwarder, peer: Destination, question: Question, _address: str
) -> dict[str, Any]:
    """Return a view as an older server computes it, or raise ``PeerFailure``."""
    url = urljoin(peer.member.endpoint, PATH)
    body = msgspec.json.encode(question)
    try:
        async with asyncio.timeout(READ_VIEW.seconds):
            response = await forwarder.forward(url, body, hops=0, writes=False)
        return msgspec.json.decode(response, type=dict[str, Any])
    except TimeoutError, Failure, msgspec.DecodeError:
        failure = lost(f"server {peer.member.name} did not send the view", writes=False)
        raise PeerFailure(Cause.UNAVAILABLE, failure) from None


async def answer_older_peer(services: Services, http: web.BaseRequest) -> web.Response:
    """Compute the view that an older server asks for. Raises ``Refusal`` or ``PeerFailure``."""
    question = await guards.read_json(http, Question)
    view = await services.peer_calls.run(READ_VIEW, question, services.clients.address(http))
    return guards.json_response(view)
