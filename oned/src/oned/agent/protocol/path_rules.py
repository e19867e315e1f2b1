"""Which paths of a storage host may be read. The leader checks them as written, a host resolved."""

from __future__ import annotations

from collections.abc import Iterable

from oned.agent.protocol import ContextPath

PRIVATE_DIRECTORIES = ("/etc/one", "/var/lib/one", "/proc", "/sys")


def refusal(path: str, source: ContextPath, private: Iterable[str] = PRIVATE_DIRECTORIES) -> str:
    """Why a normalized path may not be read, by the rules for images; empty if it may."""
    if is_within(path, private):
        return "it is in a directory of OpenNebula or of the system"
    if is_within(path, source["restricted_dirs"]) and not is_within(path, source["safe_dirs"]):
        return "it is not in the SAFE_DIRS of a file datastore"
    return ""


def is_within(path: str, directories: Iterable[str]) -> bool:
    return any(f"{path}/".startswith(f"{it.rstrip('/')}/") for it in directories)
