"""Finds that this server has run out of file descriptors, which makes other probes fail too."""

import math
import time
from collections.abc import Iterator, Mapping

from oned.fitness.impairments import DESCRIPTORS, Finding
from oned.fitness.probe import Probe
from oned.net import descriptors

LINGER_SECONDS = 10.0
"""How long a shortage is reported after its end, so that the other probes recover meanwhile."""


class Descriptors(Probe[None]):
    name = "descriptors"

    def __init__(self) -> None:
        self._shortage = ""
        self._until = -math.inf

    def judge(self, _peers: Mapping[str, None]) -> Iterator[Finding]:
        """Yield a finding if descriptors are exhausted, or were within ``LINGER_SECONDS``."""
        if shortage := descriptors.shortage():
            self._shortage = shortage
            self._until = time.monotonic() + LINGER_SECONDS
        if time.monotonic() < self._until:
            yield DESCRIPTORS.found(f"has run out of file descriptors: {self._shortage}")
