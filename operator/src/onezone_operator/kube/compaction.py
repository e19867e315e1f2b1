"""Makes the objects that the operator keeps in memory smaller."""

import sys
from typing import Any

from onezone_operator.models.observed import Manifest

_SHARED_LENGTH = 64


def compacted(live: Manifest) -> Manifest:
    """Return a deep copy of an object, with its keys and short strings interned.

    ``managedFields`` is removed, also from ``live``. A Node loses most of its status.
    """
    live["metadata"].pop("managedFields", None)  # half of an object's size
    if "nodeInfo" in (live.get("status") or {}):  # List items do not name their kind.
        live = _trim_node(live)
    return {sys.intern(key): _copy(value) for key, value in live.items()}


def _trim_node(node: Manifest) -> Manifest:
    """Return a Node without annotations, and with only its readiness as its status.

    Nothing is left that a heartbeat changes, which would end the idleness of every zone.
    """
    ready = [
        {"type": "Ready", "status": state["status"]}
        for state in node["status"].get("conditions") or ()
        if state["type"] == "Ready"
    ]
    metadata = {**node["metadata"], "annotations": {}, "resourceVersion": ""}
    return {**node, "metadata": metadata, "status": {"conditions": ready}}


def _copy(value: Any) -> Any:
    """Deep-copy a JSON value, interning its short strings."""
    if isinstance(value, dict):
        return {_copy(key): _copy(each) for key, each in value.items()}
    if isinstance(value, list):
        return [_copy(each) for each in value]
    return sys.intern(value) if type(value) is str and len(value) <= _SHARED_LENGTH else value
