"""Downloads a pinned pip, for a Python without ensurepip (Debian without python3-venv)."""

import hashlib
import html
import http.client
import os
import re
import urllib.request
from pathlib import Path
from urllib.parse import urljoin, urlsplit

from tools import commands

WHEEL = "pip-26.3.1-py3-none-any.whl"
SHA256 = "5a08f47025d7d2502ca1434017098ba9ad26ab253cbfde8065aa4accc0d22afb"
DEFAULT_INDEX = "https://pypi.org/simple"
TIMEOUT_SECONDS = 30
MAX_BYTES = 16 * 2**20


def download(folder: Path, sha256: str = SHA256) -> Path:
    """Save the verified wheel from PIP_INDEX_URL or PyPI in a folder, or exit with advice."""
    index = os.environ.get("PIP_INDEX_URL") or DEFAULT_INDEX
    try:
        content = _fetch_wheel(index, sha256)
    except (OSError, ValueError, http.client.HTTPException) as error:
        commands.fail(
            f"this Python has no ensurepip, and {WHEEL} could not be downloaded: {error}",
            next_command="sudo apt-get install python3-venv; or give make another PYTHON=…",
        )
    (folder / WHEEL).write_bytes(content)
    return folder / WHEEL


def _fetch_wheel(index: str, sha256: str) -> bytes:
    if "@" in urlsplit(index).netloc:  # urllib would quote the password in its error.
        raise ValueError("PIP_INDEX_URL needs a login, which only pip itself can do")
    location, page = _get(f"{index.rstrip('/')}/pip/")
    link = re.search(rf'href="([^"]*{re.escape(WHEEL)}[^"#]*)', page.decode())
    if not link:
        raise ValueError("the package index does not list it")
    _, content = _get(urljoin(location, html.unescape(link[1])))
    if hashlib.sha256(content).hexdigest() != sha256:
        raise ValueError("its checksum is wrong")
    return content


def _get(url: str) -> tuple[str, bytes]:
    """The URL after redirects, and its content."""
    with urllib.request.urlopen(url, timeout=TIMEOUT_SECONDS) as response:  # noqa: S310
        return response.url, response.read(MAX_BYTES)
