"""Serves the manual's pages as trees of elements, from which the browser builds them.

Like the console's static files, they need no login and no database.
"""

import asyncio

import msgspec
from aiohttp import web

from oned.api.channels.http_access import Refusal
from oned.console.guards import HEADERS
from oned.manual import pages
lazy from oned.manual import outline


class Manual:
    """Parses each page once, and only one at a time, so that requests cannot load the server."""

    def __init__(self) -> None:
        self._encoded: dict[str, bytes] = {}
        self._turn = asyncio.Lock()

    async def answer(self, request: web.BaseRequest) -> web.Response:
        """Respond with the page that the parameter ``page`` names, or raise ``Refusal``."""
        async with self._turn:
            path = await asyncio.to_thread(pages.find, request.query.get("page", ""))
            if path is None:
                raise Refusal(404, "The manual has no such page")
            if path not in self._encoded:
                self._encoded[path] = await asyncio.to_thread(_encode, path)
        headers = {**HEADERS, "Cache-Control": "no-cache"}
        return web.Response(
            body=self._encoded[path], content_type="application/json", headers=headers
        )


def _encode(path: str) -> bytes:
    """Return the JSON of a page: its ``title``, and the ``blocks`` below it."""
    title, *blocks = outline.parse(path)
    return msgspec.json.encode({"title": outline.text_of(title), "blocks": blocks})
