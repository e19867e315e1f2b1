"""Decides which paths of a storage host may be read.

The leader checks a path as it is written, and the host checks it after resolving links.
"""

from __future__ import annotations

from collections.abc import Iterable

from oned.agent.protocol import ContextPath

PRIVATE_DIRECTORIES = ("/etc/one", "/var/lib/one", "/proc", "/sys")


def refusal(path: str, source: ContextPath, private: Iterable[str] = PRIVATE_DIRECTORIES) -> str:
    """Return the reason why the normalized ``path`` must not be read, or "" if it may be.

    As for images, a path is refused if it is in a ``private`` directory, or in the
    ``restricted_dirs`` of ``source`` but not in its ``safe_dirs``.
    """
    if is_within(path, private):
        return "it is in a directory of OpenNebula or of the system"
    if is_within(path, source["restricted_dirs"]) and not is_within(path, source["safe_dirs"]):
        return "it is not in the SAFE_DIRS of a file datastore"
    return ""


def is_within(path: str, directories: Iterable[str]) -> bool:
    """Return True if ``path`` is one of ``directories`` or below one. Links are not resolved."""
    return any(f"{path}/".startswith(f"{it.rstrip('/')}/") for it in directories)
