"""Finds the address of a zone's server when DNS fails, by asking another server of the zone.

The server that is asked, the *origin*, is the one that the user has named. Servers of one zone are
recognized by their history: an ID of the zone's data that they all report. A ``Get`` is a function
that fetches the JSON at a URL path of one server.
"""

import socket
import threading
from collections.abc import Callable
from concurrent.futures import Future, wait
from typing import Any
from urllib.parse import quote

MAX_WAIT_SECONDS = 0.2
"""How long DNS may take before the other server is asked."""


Get = Callable[[str], Any]
"""Returns the JSON at a path of one server, or None."""


def locate(host: str, seconds: float, origin: Get, anonymous_at: Callable[[str], Get]) -> list[str]:
    """Return the addresses of ``host``. If DNS fails or is slow, ask the server ``origin``.

    ``anonymous_at(address)`` returns a function that queries that address without credentials.

    Raises:
        OSError: ``origin`` gives no address, and DNS fails or takes more than ``seconds`` longer.
    """
    lookup: Future[list[str]] = Future()
    # A daemon thread, because a lookup cannot be cancelled and must not delay the exit.
    threading.Thread(target=_look_up, args=(host, lookup), daemon=True).start()
    if not wait([lookup], MAX_WAIT_SECONDS).done or lookup.exception():
        if addresses := _ask(host, origin, anonymous_at):
            return addresses
        if not wait([lookup], seconds).done:
            raise TimeoutError("DNS does not answer")
    return lookup.result()


def _look_up(host: str, lookup: Future[list[str]]) -> None:
    """Resolve ``host`` in DNS, and complete ``lookup`` with its addresses or the error.

    A link-local IPv6 address is replaced by ``host`` itself.
    """
    try:
        answers = socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)
    except OSError as error:
        lookup.set_exception(error)
    else:
        # Keep the name for a link-local address, which is useless without its interface.
        lookup.set_result([host if any(place[3:]) else str(place[0]) for *_, place in answers])


def _ask(host: str, origin: Get, anonymous_at: Callable[[str], Get]) -> list[str]:
    """Ask ``origin`` for the addresses of ``host``, and return the first verified one in a list.

    An address is verified if a server of the same zone answers there. The list is empty if none is.
    From another network, as through a forwarded port, the address may be another machine's.
    """
    addresses = origin(f"/addresses?host={quote(host)}")
    if isinstance(addresses, list) and addresses and (history := _history(origin)):
        for address in map(str, addresses):
            if _history(anonymous_at(address)) == history:
                return [address]
    return []


def _history(get: Get) -> object:
    """Fetch the ID of a server's history, or return None if the server does not report one."""
    answer = get("/history")
    return answer.get("history") if isinstance(answer, dict) else None
