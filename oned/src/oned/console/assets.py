"""Serves the console's static files, and those of noVNC if it is installed."""

import hashlib
from collections.abc import Iterable
from functools import cached_property
from pathlib import Path
from typing import NamedTuple

from aiohttp import web

from oned.api.channels.http_access import Refusal
from oned.console import bundle
from oned.console.guards import HEADERS

NOVNC_DIRECTORIES = (Path("/usr/share/one/novnc"), Path("/usr/share/novnc"))
"""Our Debian package has its own copy, since Debian's depends on Node and NumPy."""

_STATIC = Path(__file__).with_name("static")
_TYPES = {
    ".html": "text/html",
    ".css": "text/css",
    ".js": "text/javascript",
    ".json": "application/json",
    ".svg": "image/svg+xml",
}


class _File(NamedTuple):
    body: bytes
    content_type: str
    tag: str


class Assets:
    """Serves files from memory, by exact name: a request never names a path on the disk.

    Args:
        novnc: the directory of noVNC; None tries the usual ones.
    """

    def __init__(self, novnc: Path | None) -> None:
        """Serve noVNC from the directory ``novnc``, or from ``NOVNC_DIRECTORIES`` if it is None."""
        self._novnc_directories = (novnc,) if novnc else NOVNC_DIRECTORIES
        self._novnc: dict[str, _File] = {}

    @cached_property
    def _own(self) -> dict[str, _File]:
        """The console's files by URL name, including the bundled console.js and console.css."""
        files = _load(_STATIC, sorted(_STATIC.rglob("*")))
        scripts = {name: file.body.decode() for name, file in files.items() if name.endswith(".js")}
        joined = bundle.join(scripts, apart=["connection.js"])  # It starts first.
        # In alphabetical order, so base.css comes first.
        styles = b"\n".join(file.body for name, file in files.items() if name.endswith(".css"))
        return files | {
            "": files["index.html"],
            "console.js": _file(joined.encode(), ".js"),
            "console.css": _file(styles, ".css"),
        }

    def novnc_directory(self) -> Path | None:
        """Return noVNC's directory, or None. Not cached, as it may be installed at any time."""
        return next(
            (
                directory
                for directory in self._novnc_directories
                if (directory / "core/rfb.js").is_file()
            ),
            None,
        )

    def answer(self, request: web.BaseRequest, name: str) -> web.Response:
        """Respond with the named file, or 304 if its ETag matches. Raise ``Refusal`` if unknown."""
        folder, _, rest = name.partition("/")
        file = self._of_novnc().get(rest) if folder == "novnc" else self._own.get(name)
        if file is None:
            raise Refusal(404, "The console has no such page")
        headers = {**HEADERS, "ETag": file.tag, "Cache-Control": "no-cache"}
        if request.headers.get("If-None-Match", "").removeprefix("W/") == file.tag:
            return web.Response(status=304, headers=headers)
        return web.Response(
            body=file.body, content_type=file.content_type, charset="utf-8", headers=headers
        )

    def _of_novnc(self) -> dict[str, _File]:
        """Return noVNC's scripts by relative path, loading them once; empty if not installed."""
        if not self._novnc and (root := self.novnc_directory()):
            scripts = [*(root / "core").rglob("*.js"), *(root / "vendor/pako").rglob("*.js")]
            self._novnc = _load(root, scripts)
        return self._novnc


def _load(root: Path, paths: Iterable[Path]) -> dict[str, _File]:
    """Read the files of known content types, and return them by path relative to ``root``."""
    files = {}
    for path in paths:
        if path.suffix in _TYPES and path.is_file():
            files[path.relative_to(root).as_posix()] = _file(path.read_bytes(), path.suffix)
    return files


def _file(body: bytes, suffix: str) -> _File:
    """Return ``body`` with its ETag, and the content type that ``suffix`` implies."""
    return _File(body, _TYPES[suffix], f'"{hashlib.sha256(body).hexdigest()[:24]}"')
