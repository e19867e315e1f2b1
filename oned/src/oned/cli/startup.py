"""Shortens the start of a program, which is mostly spent on imports.

Commands import with ``lazy`` whatever most runs do not need. A server does so only for optional
features, such as LDAP, and imports the rest before it serves. So a broken installation fails at
once, and no failover waits for an import. While a package upgrade replaces its files, a running
server reads a copy of the former ones.
"""

import gc
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from importlib import import_module

CLICK = ("click.core", "click.types", "click.decorators")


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


def import_lazily(*libraries: str) -> None:
    """Import modules of other projects as if all of their own imports were ``lazy``.

    A command uses little of what they import, such as decimal numbers and compression.
    """
    mode = sys.get_lazy_imports()
    sys.set_lazy_imports("all")
    try:
        for name in libraries:
            import_module(name)
    finally:
        sys.set_lazy_imports(mode)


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
