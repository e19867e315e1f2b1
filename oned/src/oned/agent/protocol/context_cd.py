"""The limits for the names of files on a context CD."""

from __future__ import annotations

NAME_BYTES_MAX = 100
"""The longest file name, in UTF-8. A directory record has at most 255 bytes; Joliet uses UTF-16."""

DEPTH_MAX = 7
"""The most components that a path may have."""


def fits(path: str) -> bool:
    """Return True if a relative path is normalized, and within the limits of a context CD."""
    names = path.split("/")
    return len(names) <= DEPTH_MAX and all(
        name not in ("", ".", "..") and len(name.encode()) <= NAME_BYTES_MAX for name in names
    )
