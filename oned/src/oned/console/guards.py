"""Protects against cross-site attacks, with checks of requests and headers of responses."""

import msgspec
from aiohttp import web

from oned.api.bodies import read_short
from oned.api.channels.http_access import Refusal

PATH = "/console"
REQUEST_HEADER = "X-OneZone-Console"
"""The header that marks a request as sent by the console's own script.

Another site can send it only after a preflight request, which is never granted.
"""

BODY_MAX = 256 * 1024

HEADERS = {
    "Content-Security-Policy": (
        "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self';"
        " img-src 'self' data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none';"
        " require-trusted-types-for 'script'; trusted-types 'none'"
    ),  # noVNC draws cursors and JPEG rectangles from data: URLs.
    "X-Content-Type-Options": "nosniff",
    "Referrer-Policy": "same-origin",
    "Cross-Origin-Resource-Policy": "same-origin",
}


def check_origin(request: web.BaseRequest) -> None:
    """Raise ``Refusal`` unless the request comes from a page of the same host and port.

    That is the value of Host, or of a proxy's X-Forwarded-Host. A request over TLS must also come
    from an HTTPS page. If X-Forwarded-Proto is present, it decides whether TLS was used.
    """
    headers = request.headers
    scheme, _, origin = headers.get("Origin", "").lower().partition("://")
    # Browsers do not let a page of another site set X-Forwarded-Host.
    forwarded = headers.get("X-Forwarded-Host", "").partition(",")[0].strip()
    if not origin or origin not in {headers.get("Host", "").lower(), forwarded.lower()}:
        raise Refusal(
            403,
            "The request's Origin is not this console. A proxy must pass on the browser's Host"
            " header, or set X-Forwarded-Host",
        )
    # Anybody on the network can forge a page at http:// of the same host.
    used = headers.get("X-Forwarded-Proto", request.scheme).partition(",")[0].strip().lower()
    if used in {"https", "wss"} and scheme != "https":
        raise Refusal(
            403,
            "A page without TLS may not use this console. A proxy that serves it by HTTP must set"
            " X-Forwarded-Proto",
        )


def check_change(request: web.BaseRequest) -> None:
    """Protect a write from CSRF: raise ``Refusal`` unless the console's own script sent it.

    The request must have the console's origin and the header ``REQUEST_HEADER``.
    """
    check_origin(request)
    if REQUEST_HEADER not in request.headers:
        raise Refusal(403, f"The request lacks the header {REQUEST_HEADER}")


async def read_json[T](request: web.BaseRequest, shape: type[T]) -> T:
    """Decode a request's JSON body as ``shape``. Raise ``Refusal`` if invalid or too large."""
    try:
        return msgspec.json.decode(await read_short(request, BODY_MAX), type=shape)
    except msgspec.DecodeError as error:
        raise Refusal(400, f"The request is malformed: {error}") from None
    except web.HTTPException as error:
        raise Refusal(error.status, error.text or error.reason) from None


def json_response(content: object, status: int = 200) -> web.Response:
    """Return an uncacheable JSON response with the console's security headers."""
    return web.Response(
        body=msgspec.json.encode(content),
        status=status,
        content_type="application/json",
        headers={**HEADERS, "Cache-Control": "no-store"},
    )
