"""Shortens the start of a program, which is mostly spent on imports.

A server still imports its own code before it serves. So a broken installation fails at once, and
neither a failover nor an upgrade of the files under a running server meets a pending import.
"""

import gc
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from importlib import import_module


@contextmanager
def fast_imports() -> Iterator[None]:
    """Pause garbage collection within the block.

    Afterwards, all existing objects are exempt from garbage collection. What imports create lives
    until the process ends, so scanning it finds little.
    """
    gc.disable()
    try:
        yield
    finally:
        gc.freeze()
        gc.enable()


def import_server() -> None:
    """Import ``oned.server.daemon`` quickly: block ``rich``, and skip aiohttp's loading of CAs.

    Afterwards, all existing objects are exempt from garbage collection. Call this before any thread
    starts, because it briefly changes the process's environment.
    """
    # structlog loads rich where it is installed, for tracebacks that we never print: 5 MB.
    sys.modules.setdefault("rich", None)  # type: ignore[arg-type]
    with fast_imports():
        _import_aiohttp()
        import_module("oned.server.daemon")


def _import_aiohttp() -> None:
    """Import aiohttp without letting it parse the system's CA bundle, which it would do twice.

    Its default TLS contexts then trust fewer CAs. No request of a server uses them to verify a
    peer: each passes its own, such as ``oned.agent.trust.system_context``.
    """
    bundle = os.environ.get("SSL_CERT_FILE")
    os.environ["SSL_CERT_FILE"] = os.devnull
    try:
        import_module("aiohttp")
    finally:
        if bundle is None:
            del os.environ["SSL_CERT_FILE"]
        else:
            os.environ["SSL_CERT_FILE"] = bundle
