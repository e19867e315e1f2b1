"""Reaches another server of a zone without DNS, by asking the server that the user has named."""

from __future__ import annotations

import base64
import json
import socket
import threading
from concurrent.futures import Future, wait
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING, Any
from urllib.parse import quote

from oned.errors import OnedError

if TYPE_CHECKING:
    from oned.cli.client import Client

PATIENCE_SECONDS = 0.2
"""How long DNS may take before the other server is asked."""

ASK_SECONDS = 1.0
_ANSWER_BYTES = 4096


def locate(client: Client, origin: Client, host: str) -> list[str]:
    """Return the addresses of ``host``, which is that of ``client``: from DNS, or from ``origin``.

    Raises:
        OSError: neither knows any within the client's timeout.
    """
    lookup: Future[list[str]] = Future()
    # A daemon thread, because a lookup cannot be cancelled and must not delay the exit.
    threading.Thread(target=_look_up, args=(host, lookup), daemon=True).start()
    if not wait([lookup], PATIENCE_SECONDS).done or lookup.exception():
        if addresses := _ask(client, origin, host):
            return addresses
        if not wait([lookup], client.timeout_seconds).done:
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


def _ask(client: Client, origin: Client, host: str) -> list[str]:
    """Return an address that ``origin`` knows, if a server of its zone answers there.

    From another network, as through a forwarded port, the same address is somebody else's.
    """
    login = {"Authorization": f"Basic {base64.b64encode(origin.session.encode()).decode()}"}
    addresses = _get(origin, f"/addresses?host={quote(host)}", login)
    if isinstance(addresses, list) and addresses and (history := _history(origin)):
        for address in map(str, addresses):
            if _history(replace(client, address=address)) == history:
                return [address]
    return []


def _history(client: Client) -> object:
    answer = _get(client, "/history", {})
    return answer.get("history") if isinstance(answer, dict) else None


def _get(client: Client, path: str, headers: dict[str, str]) -> Any:
    """Return the JSON at ``path``, or None if there is none."""
    hasty = replace(client, timeout_seconds=ASK_SECONDS)
    with (
        suppress(OnedError, ValueError, RecursionError),
        hasty.answer("GET", path, None, headers) as response,
    ):
        return json.loads(response.read(_ANSWER_BYTES))
    return None
