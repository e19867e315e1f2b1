"""How calls travel between a leader and the agent that it started: a JSON object on each line.

A request has an ``id``, the name of its ``call`` and that call's arguments. Each reply has the
``id`` of its request, so that many calls can be open at once.

    accept   token, timeout_factors                            a result; the first call
    run      order                                      any progress, then a result
    ask      query                                      a result
    reports  hypervisor, datastores, interval_seconds   reports without end
    cancel                                              none: ends call ``id``, unless it is a run
    ping                                                an empty reply

A reply with ``wants_ping`` answers no request: the agent asks its leader for a sign of life.

A report leaves out the inventory, its largest part, if that is the same as in the one before it.

Both ends are always of the same version, so unlike ``protocol`` this may change freely.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import TypedDict

from oned.agent.protocol import Report, Result

GREETING = b"oned agent\n"
"""The agent's first output. Anything before it comes from the login scripts of its shell."""
REPLY_BYTES_MAX = 1024 * 1024
REQUEST_BYTES_MAX = 32 * 1024 * 1024
TEXT_MAX = 2048
"""Characters of a line of progress, or any other text in a reply, that a leader keeps."""


def pieces(text: str) -> list[str]:
    """Split ``text`` into chunks of at most ``TEXT_MAX`` characters.

    The leader truncates any longer string in a reply.
    """
    return [text[at : at + TEXT_MAX] for at in range(0, len(text), TEXT_MAX)]


class TimeoutFactors(TypedDict):
    """The factors by which the agent scales its timeouts for libvirt and for mounts."""

    libvirt: float
    mounts: float


class Successor(TypedDict):
    """The restored zone that a host obeys instead of this one. It may accompany ``fenced``."""

    history: str
    endpoint: str


class Reply(TypedDict, total=False):
    """``error`` ends a call without a result; ``fenced`` (a stale leader) ends the connection."""

    id: int
    progress: str
    result: Result
    report: Report
    fenced: str
    successor: Successor
    error: str
    wants_ping: bool


def encode(message: Mapping[str, object]) -> bytes:
    """Encode a message as one line of JSON."""
    return json.dumps(message, separators=(",", ":")).encode() + b"\n"
