"""Lets commands that poll the API wait out a failover."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import TypeVar

from oned.cli.client import ApiError, ClientError
from oned.model.calls.failures import Code

POLL_SECONDS = 1.0
OUTAGE_SECONDS = 120
"""How long the zone may be unavailable before the command gives up."""

T = TypeVar("T")


def is_outage(error: ClientError) -> bool:
    return not isinstance(error, ApiError) or error.code in (Code.INTERNAL, Code.REPLICATION)


def through_outages(step: Callable[[], T]) -> T:
    """Repeat a step while the zone is unavailable."""
    deadline = time.monotonic() + OUTAGE_SECONDS
    while True:
        try:
            return step()
        except ClientError as error:
            if not is_outage(error) or time.monotonic() > deadline:
                raise
        time.sleep(POLL_SECONDS)
