"""Tells whether this process can still open files and sockets."""

from __future__ import annotations

import errno
import os
import resource

RESERVE = 8
"""With fewer free descriptors, whatever runs at the same time fails now and then."""


def is_exhaustion(error: BaseException) -> bool:
    """Whether an error says that no descriptor was free, and so nothing about a file or a peer."""
    return isinstance(error, OSError) and error.errno in (errno.EMFILE, errno.ENFILE)


def shortage() -> str:
    """Name the limit of open files that is reached, or return "". This touches no disk."""
    limit, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    opened: list[int] = []
    try:
        while len(opened) < RESERVE:
            opened.append(os.eventfd(0))
    except OSError as error:
        if is_exhaustion(error):
            is_own = error.errno == errno.EMFILE
            return f"its limit is {limit}" if is_own else "the machine's fs.file-max is reached"
    finally:
        for descriptor in opened:
            os.close(descriptor)
    return ""
