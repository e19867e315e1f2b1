"""Writes a part of an upload into its staging file, and prints that file's length.

The file only grows, and without gaps, so its length is where a client resumes. A writer whose
server has died may still be running, but it writes the same bytes to the same offsets.
"""

from __future__ import annotations

import errno
import os
import signal
import sys
from collections.abc import Callable
from typing import BinaryIO, TypedDict

from oned.agent.errors import Failed

NOT_OPEN = "The storage host is not ready for this upload"
FULL = "The datastore is full"
GAP = "The offset is beyond the data that has arrived"

_BLOCK = 256 * 1024
_SILENCE_SECONDS = 120


class Part(TypedDict):
    staged: str
    offset: int
    length: int


def serve(request: Part, ready: Callable[[], None]) -> None:
    """Call ``ready``, copy stdin to the staging file at the offset, and print the file's length.

    Raises:
        Failed: the file is missing, the offset is beyond its end, or the datastore is full.
    """
    try:
        with open(request["staged"], "r+b") as file:
            if request["offset"] > file.seek(0, os.SEEK_END):
                raise Failed(GAP)
            if not os.fstatvfs(file.fileno()).f_bavail:
                raise Failed(FULL)
            ready()
            file.seek(request["offset"])
            _receive(file, request["length"])
            sys.stdout.write(str(file.seek(0, os.SEEK_END)))
    except FileNotFoundError:
        raise Failed(NOT_OPEN) from None
    except OSError as error:
        if error.errno in (errno.ENOSPC, errno.EDQUOT):
            raise Failed(FULL) from None
        raise


def _receive(file: BinaryIO, remaining: int) -> None:
    """Copy up to ``remaining`` bytes from stdin to ``file``.

    Raise ``Failed`` if the file is deleted meanwhile. SIGALRM kills the process if the input
    stalls.
    """
    while remaining:
        signal.alarm(_SILENCE_SECONDS)  # sshd may take hours to notice a server that was cut off.
        if not (block := os.read(sys.stdin.fileno(), min(remaining, _BLOCK))):
            return
        if not os.fstat(file.fileno()).st_nlink:
            raise Failed(NOT_OPEN)
        file.write(block)
        file.flush()
        remaining -= len(block)
