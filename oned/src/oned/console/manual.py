"""Serves the manual: pages and search results as trees of elements, and attachments as they are.

Like the console's static files, they need no login and no database.
"""

import asyncio
from itertools import groupby

import msgspec
from aiohttp import web

from oned.api.channels.http_access import Refusal
from oned.console.guards import HEADERS
from oned.manual import attachments, pages
lazy from oned.manual import outline

_SEARCH_MAX = 200
_FILE_POLICY = "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'"
"""A drawing has its own styles."""


class Manual:
    """Parses each page once, and answers one request at a time, so that none loads the server."""

    def __init__(self) -> None:
        self._encoded: dict[str, bytes] = {}
        self._turn = asyncio.Lock()

    async def answer(self, request: web.BaseRequest) -> web.Response:
        """Respond with the attachment ``file``, the results for ``search``, or else the ``page``.

        Those are the request's parameters. Raises ``Refusal`` for an unknown name.
        """
        query = request.query
        headers = {**HEADERS, "Cache-Control": "no-cache"}
        content_type = "application/json"
        async with self._turn:
            if "file" in query:
                body, content_type = await asyncio.to_thread(_read_file, query["file"])
                headers["Content-Security-Policy"] = _FILE_POLICY
            elif "search" in query:
                body = await asyncio.to_thread(_encode_hits, query["search"][:_SEARCH_MAX])
            else:
                body = await asyncio.to_thread(self._encode_page, query.get("page", ""))
        return web.Response(body=body, headers=headers | {"Content-Type": content_type})

    def _encode_page(self, name: str) -> bytes:
        """Return the JSON of a page or a readable attachment, or raise ``Refusal``.

        It has the ``title``, the ``blocks`` below it, and ``is_file`` if it can be downloaded.
        """
        path = pages.find(name)
        if path is None and not attachments.is_readable(name):
            raise Refusal(404, "The manual has no such page")
        if (key := path or name) not in self._encoded:
            title, *blocks = outline.parse(path) if path else outline.parse_attachment(name)
            is_file = not path and attachments.installed()[name].is_file()
            page = {"title": outline.text_of(title), "blocks": blocks, "is_file": is_file}
            self._encoded[key] = msgspec.json.encode(page)
        return self._encoded[key]


def _read_file(name: str) -> tuple[bytes, str]:
    """Return an attachment's content and its type, or raise ``Refusal``."""
    file = attachments.installed().get(name)
    if file is None or file.is_dir():
        raise Refusal(404, "The manual has no such file")
    return file.read_bytes(), attachments.PICTURES.get(file.suffix, "text/plain; charset=utf-8")


def _encode_hits(words: str) -> bytes:
    """Return the JSON of a page that links to what ``pages.search`` finds, by folder."""
    blocks = []
    for folder, hits in groupby(pages.search(words.split()), lambda hit: pages.folder_of(hit[0])):
        items: list[outline.Element | str] = []
        for path, anchor, heading in hits:
            text = f"{pages.title(path)}: {heading}" if anchor else heading
            link = outline.Element("a", {"page": path, "section": anchor}, [text])
            items.append(outline.Element("li", {}, [link]))
        blocks += [outline.Element("h2", {}, [folder]), outline.Element("ul", {}, items)]
    nothing = [outline.Element("p", {}, ["No page has all of these words. Try fewer, or others."])]
    return msgspec.json.encode({"title": "Search results", "blocks": blocks or nothing})
