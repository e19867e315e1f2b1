"""Lets consecutive parts of the tests use the same full hosts, which take minutes to boot."""

import os
import tempfile
import uuid
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from lab.hostlab.lab import Lab, removed_afterwards
from tests.parts import SLOW, Part

_VARIABLE = "HOSTLAB_DIR"
_FOLDER = Path(tempfile.gettempdir(), f"full-hosts-{uuid.uuid4().hex[:8]}")


def gather(parts: Sequence[Part]) -> list[Part]:
    """Return the parts, with those that share hosts next to each other and in declared order."""
    groups: dict[str | Part, list[Part]] = {}
    for part in parts:
        groups.setdefault(part.shared_hosts or part, []).append(part)
    for group in groups.values():
        if len(group) > 1:
            group.sort(key=SLOW.index)
    return [part for group in groups.values() for part in group]


@contextmanager
def kept() -> Iterator[None]:
    """Make tests leave their full hosts up until the block ends, unless HOSTLAB_DIR is set."""
    if os.environ.get(_VARIABLE):
        yield
        return
    os.environ[_VARIABLE] = str(_FOLDER)
    try:
        with removed_afterwards(_FOLDER):
            yield
    finally:
        del os.environ[_VARIABLE]


def discard() -> None:
    """Remove the hosts that ``kept`` keeps, so that the next test boots new ones."""
    if _FOLDER.exists():
        Lab(_FOLDER).down()
