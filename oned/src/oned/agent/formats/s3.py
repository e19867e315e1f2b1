"""Parses the XML responses of S3, since hosts have no S3 library."""

from __future__ import annotations

import html
import re

TRANSIENT = (408, 429, 500, 502, 503, 504)
"""The statuses of requests that may succeed later."""


def values(answer: bytes, element: str) -> list[str]:
    """Return the text of each XML element with this name."""
    texts = re.findall(f"<{element}>([^<]*)</{element}>", answer.decode(errors="replace"))
    return [html.unescape(text) for text in texts]


def error_code(answer: bytes) -> str:
    """Return the code of an error response, such as ``NoSuchBucket``, or "" if it has none.

    Only the code is safe to show: the rest of the response may quote the access key.
    """
    return next((it for it in values(answer, "Code") if re.fullmatch(r"\w{1,64}", it)), "")
