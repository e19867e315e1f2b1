"""The work of an upload's orders."""

from __future__ import annotations

from typing import Literal, TypedDict

from oned.agent.protocol import Reading, Work


class AwaitUpload(TypedDict):
    """Wait until ``staged`` has ``length`` bytes, verify it, and report its size as a disk.

    The order fails if the file does not grow for ``idle_seconds``.
    """

    action: Literal["await-upload"]
    staged: str
    length: int
    idle_seconds: int
    reading: Reading


class EndUpload(TypedDict):
    """Carry out ``work``, an import or a deletion if any, and then delete ``staged``."""

    action: Literal["end-upload"]
    staged: str
    work: Work | None
