"""Reaches another server of a zone without DNS, by asking the server that the user has named."""

from __future__ import annotations

import socket
import threading
from collections.abc import Callable
from concurrent.futures import Future, wait
from typing import Any
from urllib.parse import quote

PATIENCE_SECONDS = 0.2
"""How long DNS may take before the other server is asked."""


Get = Callable[[str], Any]
"""Returns the JSON at a path of one server, or None."""


def locate(host: str, seconds: float, origin: Get, anonymous_at: Callable[[str], Get]) -> list[str]:
    """Return the addresses of ``host``: from DNS, or else from the server ``origin``.

    ``anonymous_at`` gives access to an address, and sends it no session.

    Raises:
        OSError: neither knows any within ``seconds``.
    """
    lookup: Future[list[str]] = Future()
    # A daemon thread, because a lookup cannot be cancelled and must not delay the exit.
    threading.Thread(target=_look_up, args=(host, lookup), daemon=True).start()
    if not wait([lookup], PATIENCE_SECONDS).done or lookup.exception():
        if addresses := _ask(host, origin, anonymous_at):
            return addresses
        if not wait([lookup], seconds).done:
            raise TimeoutError("DNS does not answer")
    return lookup.result()


def _look_up(host: str, lookup: Future[list[str]]) -> None:
    try:
        answers = socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)
    except OSError as error:
        lookup.set_exception(error)
    else:
        # Only the name leads to the interface of a link-local address.
        lookup.set_result([host if any(place[3:]) else str(place[0]) for *_, place in answers])


def _ask(host: str, origin: Get, anonymous_at: Callable[[str], Get]) -> list[str]:
    """Return an address that ``origin`` knows, if a server of its zone answers there.

    From another network, as through a forwarded port, the same address is somebody else's.
    """
    addresses = origin(f"/addresses?host={quote(host)}")
    if isinstance(addresses, list) and addresses and (history := _history(origin)):
        for address in map(str, addresses):
            if _history(anonymous_at(address)) == history:
                return [address]
    return []


def _history(get: Get) -> object:
    answer = get("/history")
    return answer.get("history") if isinstance(answer, dict) else None
