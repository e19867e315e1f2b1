"""Notices requests that other machines send over plain HTTP: each carries a password or a login."""

from collections.abc import Callable, Hashable, Iterator, Mapping

import structlog

from oned.fitness.impairments import CLEARTEXT, Finding
from oned.fitness.probe import Probe

MEMORY_SECONDS = 600.0
"""How long a sender counts after its last request."""

SENDERS_MAX = 64
"""Senders that are counted and logged at a time."""

_log = structlog.get_logger()


class Cleartext(Probe[None]):
    """Logs each sender once. Its finding is public, so it names none."""

    name = "cleartext"

    def __init__(self, now: Callable[[], float]) -> None:
        self._now = now
        self._senders: dict[Hashable, float] = {}

    def note(self, address: Hashable) -> None:
        """Record a plain HTTP request from ``address``, and log a warning if the sender is new.

        New senders beyond ``SENDERS_MAX`` are ignored.
        """
        if address not in self._senders:
            if len(self._senders) >= SENDERS_MAX:
                return
            _log.warning("another machine sends requests over plain HTTP", address=address)
        self._senders[address] = self._now()

    def judge(self, _peers: Mapping[str, None]) -> Iterator[Finding]:
        """Forget senders older than ``MEMORY_SECONDS``, and yield a finding if any remain."""
        oldest = self._now() - MEMORY_SECONDS
        self._senders = {sender: at for sender, at in self._senders.items() if at > oldest}
        if self._senders:
            yield CLEARTEXT.found("receives passwords from other machines over plain HTTP")
