"""Keeps evidence in Kubernetes that shows if the volumes of all servers were rolled back.

The *EndpointSlice mark* is an annotation with a committed Raft index on the leader's EndpointSlice.
``oned.server.reverts`` compares it with the log.
"""

import asyncio
import base64
import json
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

MARK_ANNOTATION = "onezone.dev/applied"


class ClusterWitness:
    """Keeps a mark on the EndpointSlice, without any request of its own.

    Attributes:
        is_used: the leader's hook writes a slice.
        mark: returns the text for the next write; if that is empty, the annotation stays.
    """

    def __init__(self, token_file: Path) -> None:
        self.is_used = False
        self.mark: Callable[[], str] = str
        self._token_file = token_file
        self._first_mark = ""
        self._has_read = asyncio.Event()

    def note(self, endpoint_slice: dict[str, Any]) -> None:
        """Remember the mark of the first slice that this server reads as the leader."""
        if not self._has_read.is_set():
            annotations = endpoint_slice["metadata"].get("annotations") or {}
            self._first_mark = str(annotations.get(MARK_ANNOTATION, ""))
            self._has_read.set()

    async def first_mark(self) -> str:
        """Wait until the slice was read, and return the mark that it had."""
        await self._has_read.wait()
        return self._first_mark

    def marked(self, endpoint_slice: dict[str, Any]) -> dict[str, Any]:
        """Return a copy of the slice annotated with the current mark, or the slice itself
        without one.
        """
        if not (mark := self.mark()):
            return endpoint_slice
        metadata = endpoint_slice["metadata"]
        annotations = {**(metadata.get("annotations") or {}), MARK_ANNOTATION: mark}
        return {**endpoint_slice, "metadata": {**metadata, "annotations": annotations}}

    def account(self) -> str:
        """Return the UID of the ServiceAccount in the pod's token; empty if it is unknown."""
        if self.is_used:
            with suppress(OSError, ValueError, LookupError, TypeError):
                payload = self._token_file.read_bytes().split(b".")[1]
                claims = json.loads(base64.urlsafe_b64decode(payload + b"=="))
                return str(claims["kubernetes.io"]["serviceaccount"]["uid"])
        return ""
