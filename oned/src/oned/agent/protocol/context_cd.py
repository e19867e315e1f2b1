"""The limits for the names of files on a context CD."""

from __future__ import annotations

NAME_BYTES_MAX = 100
"""Of a file's name in UTF-8. A directory record has at most 255 bytes, and Joliet uses UTF-16."""

DEPTH_MAX = 7
"""Of the names in a path."""


def fits(path: str) -> bool:
    """Whether an image can have a file with this relative path."""
    names = path.split("/")
    return len(names) <= DEPTH_MAX and all(
        it not in ("", ".", "..") and len(it.encode()) <= NAME_BYTES_MAX for it in names
    )
