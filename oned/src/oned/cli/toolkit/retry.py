"""Repeats idempotent requests on a zone's servers in turn."""

import time
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from urllib.parse import urlsplit

from oned.agent.backoff import Backoff
from oned.cli.client import ClientError
from oned.cli.toolkit.outages import is_outage
from oned.cli.toolkit.session import Session

MAX_WAIT_SECONDS = 300
_BACKOFF = Backoff(first=0.1, most=2.0)


class Servers:
    """A zone's servers. Requests go to the one that answered last, at first the user's endpoint."""

    def __init__(self, session: Session, say: Callable[[str], None]) -> None:
        """Fetch the endpoints of the zone's other servers. ``say`` will report each retry.

        A session with HTTPS skips the endpoints with plain HTTP. If the list cannot be
        fetched, or does not show which zone has the session's endpoint, only that is used.
        """
        self._say = say
        self._clients = deque([own := session.client])
        with suppress(ClientError):  # A user need not have the right to see the zone.
            zones = session.document("one.zonepool.info").findall("ZONE")
            if len(zones) > 1:  # In another zone, the same ID would name another object.
                zones = [zone for zone in zones if own.endpoint in zone.itertext()]
            endpoints = zones[0].findall("SERVER_POOL/*/ENDPOINT") if len(zones) == 1 else []
            self._clients.extend(
                own.at(endpoint.text, timeout_seconds=own.timeout_seconds)
                for endpoint in endpoints
                if endpoint.text and endpoint.text != own.endpoint
                if urlsplit(endpoint.text).scheme in ("https", urlsplit(own.endpoint).scheme)
            )

    def retry[T](self, request: Callable[[Session], T], *, deadline: float | None = None) -> T:
        """Run an idempotent request and return its result, trying the next server on failure.

        A refusal is raised immediately, and other API errors after the monotonic time
        ``deadline``, by default ``MAX_WAIT_SECONDS`` after the first.
        """
        pauses = iter(_BACKOFF)
        while True:
            try:
                return request(Session(lambda: self._clients[0]))
            except ClientError as error:
                deadline = deadline or time.monotonic() + MAX_WAIT_SECONDS
                if not is_outage(error) or time.monotonic() > deadline:
                    raise
                self._say(f"Retrying: {error}")
            self._clients.rotate(-1)
            time.sleep(next(pauses))
