"""``GET /ca.crt``: gives the CAs of the API's certificate to a client that has no login yet.

The answer proves nothing by itself. ``onezone connect`` checks it against a fingerprint.
"""

from aiohttp import web

from oned.api.channels.http_access import Refusal
from oned.base.constants import AUTHORITIES_PATH
from oned.net.api_certificates import ApiCertificates

PATH = AUTHORITIES_PATH


async def answer(certificates: ApiCertificates | None, request: web.BaseRequest) -> web.Response:
    """Return the CAs of the API's certificate, in PEM: one, or two during a rotation."""
    if request.method != "GET":
        return Refusal(405, "The CA is asked for with GET", {"Allow": "GET"}).response
    if certificates is None or not (pem := certificates.choose(None).authorities_pem):
        return Refusal(404, "API_TLS in this server's oned.conf names no CA").response
    return web.Response(
        body=pem,
        content_type="application/x-pem-file",
        headers={"Cache-Control": "no-store"},
    )
