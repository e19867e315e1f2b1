"""Tells whether this process can still open files and sockets."""

import errno
import os
import resource

RESERVE = 8
"""How many descriptors must be free. With fewer, concurrent work fails now and then."""


def is_exhaustion(error: BaseException) -> bool:
    """Return True if an error means that no descriptor was free (EMFILE or ENFILE).

    Such an error says nothing about the file or the peer.
    """
    return isinstance(error, OSError) and error.errno in (errno.EMFILE, errno.ENFILE)


def shortage() -> str:
    """Return a phrase naming the exhausted limit, or "" if ``RESERVE`` descriptors can be opened.

    This touches no disk.
    """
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
