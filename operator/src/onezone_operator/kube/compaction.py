"""Makes the objects that the operator keeps in memory smaller."""

from __future__ import annotations

from functools import lru_cache
from typing import Any

from onezone_operator.models.observed import Manifest

_SHARED_LENGTH = 64


def compacted(live: Manifest) -> Manifest:
    """Copy an object, sharing its keys and short values with others: most have the same ones."""
    # This is half of an object's size, and is never read.
    live["metadata"].pop("managedFields", None)
    if "nodeInfo" in (live.get("status") or {}):  # List items do not name their kind.
        live = _trim_node(live)
    return {_shared(key): _copy(value) for key, value in live.items()}


def _trim_node(node: Manifest) -> Manifest:
    """Drop a Node's annotations, and all of its status except readiness, such as its images."""
    ready = [state for state in node["status"].get("conditions") or () if state["type"] == "Ready"]
    metadata = {**node["metadata"], "annotations": {}}
    return {**node, "metadata": metadata, "status": {"conditions": ready}}


def _copy(value: Any) -> Any:
    if isinstance(value, dict):
        return {_copy(key): _copy(each) for key, each in value.items()}
    if isinstance(value, list):
        return [_copy(each) for each in value]
    return _shared(value) if type(value) is str and len(value) <= _SHARED_LENGTH else value


@lru_cache(maxsize=4096)  # Unlike sys.intern on Python 3.12, it forgets.
def _shared(text: str) -> str:
    return text
