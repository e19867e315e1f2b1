"""Fetches a small document from a site that an administrator has named."""

import asyncio
import os
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager

import aiohttp
from yarl import URL

from oned.agent.trust import system_context
from oned.base.constants import OPENNEBULA_VERSION

_REDIRECTS_MAX = 3
_HEADERS = {
    # The same form as OpenNebula's driver sends, so that a site can choose appliances by version.
    "User-Agent": f"OpenNebula {OPENNEBULA_VERSION} (Market Driver)",
    "Accept": "application/json, application/xml",
}


class FetchError(Exception):
    """A request failed. The message quotes neither the URL, which may be signed, nor the body."""


async def fetch(
    url: str, bytes_max: int, seconds: float, *, explain: Callable[[bytes], str] = lambda _: ""
) -> bytes:
    """GET a URL through the environment's proxy, and return the body of a 200 response.

    ``bytes_max`` limits the body, and ``seconds`` the total time. ``explain`` extracts the cause
    from the body of an error response.

    Raises:
        FetchError: the request failed, exceeded a limit, or was redirected to another site.
    """
    async with limited(seconds), aiohttp.ClientSession(headers=_HEADERS, trust_env=True) as session:
        status, body = await _follow(session, URL(url, encoded=True), bytes_max)
    if status != 200:  # noqa: PLR2004
        raise FetchError(f"the site answered {status} {explain(body)}".rstrip())
    return body


@asynccontextmanager
async def limited(seconds: float) -> AsyncIterator[None]:
    """Limit the block to ``seconds``, and turn its timeout or network errors into
    ``FetchError``.
    """
    try:
        async with asyncio.timeout(seconds):
            yield
    except TimeoutError:
        raise FetchError(f"no complete answer within {seconds:g} seconds") from None
    except aiohttp.ClientSSLError:
        raise FetchError("the site's TLS or certificate is not accepted") from None
    except aiohttp.ClientConnectorError as error:
        number = error.os_error.errno or 0
        reason = os.strerror(number) if number > 0 else error.os_error.strerror
        raise FetchError(f"cannot connect to {error.host}:{error.port}: {reason}") from None
    except (aiohttp.ClientError, OSError, ValueError) as error:
        raise FetchError(f"the request failed with {type(error).__name__}") from None


async def _follow(session: aiohttp.ClientSession, url: URL, bytes_max: int) -> tuple[int, bytes]:
    """GET ``url``, follow redirects within the site, and return the last status and body.

    Raise ``FetchError`` for a redirect to another site, too many redirects, or too large a body.
    """
    for _ in range(_REDIRECTS_MAX + 1):
        async with session.get(url, allow_redirects=False, ssl=system_context()) as response:
            location = response.headers.get("Location")
            if location is None or response.status // 100 != 3:  # noqa: PLR2004
                return response.status, await read(response, bytes_max)
        following = url.join(URL(location))
        secured = URL.build(scheme="https", host=url.host or "")
        if not following.host or following.origin() not in (url.origin(), secured):
            raise FetchError("the site redirects to another one. Put that into ENDPOINT")
        url = following
    raise FetchError(f"the site redirects more than {_REDIRECTS_MAX} times")


async def read(response: aiohttp.ClientResponse, bytes_max: int) -> bytes:
    """Return a response's body, or raise ``FetchError`` if it exceeds ``bytes_max``."""
    body = bytearray()
    async for block in response.content.iter_chunked(1 << 16):
        body += block
        if len(body) > bytes_max:
            raise FetchError(f"the answer has more than {bytes_max >> 20} MiB")
    return bytes(body)
