"""Reads the answers of S3. Hosts have no library for that."""

from __future__ import annotations

import html
import re

TRANSIENT = (408, 429, 500, 502, 503, 504)
"""The statuses of requests that may succeed later."""


def values(answer: bytes, element: str) -> list[str]:
    """The texts of all elements with this name."""
    found = re.findall(f"<{element}>([^<]*)</{element}>", answer.decode(errors="replace"))
    return [html.unescape(text) for text in found]


def error_code(answer: bytes) -> str:
    """Such as ``NoSuchBucket``. The rest of an error may quote the access key."""
    return next((it for it in values(answer, "Code") if re.fullmatch(r"\w{1,64}", it)), "")
