"""``GET /addresses?host=NAME``: tells a client without DNS where a server of the zone is."""

from aiohttp import web

from oned.api.channels.http_access import Refusal, authenticate, session_of
from oned.api.forwarding import Forwarder
from oned.api.services import Services

PATH = "/addresses"


async def answer(
    services: Services, forwarder: Forwarder, request: web.BaseRequest
) -> web.Response:
    """Return the IP addresses of the server named by the query's ``host``, as a JSON list.

    These are the addresses to which this server itself would forward a call while DNS fails. A
    request that is not an authenticated GET gets an HTTP error.
    """
    if request.method != "GET":
        return Refusal(405, "Addresses are asked for with GET", {"Allow": "GET"}).response
    try:
        await authenticate(services, session_of(request), services.clients.address(request))
    except Refusal as refusal:
        return refusal.response
    return web.json_response(list(forwarder.confirmed(request.query.get("host", ""))))
