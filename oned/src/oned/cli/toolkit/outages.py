"""Lets commands that poll the API wait out a failover."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import TypeVar

from oned.cli.client import ClientError
from oned.cli.terminal import echo
from oned.model.calls.failures import FailureKind

POLL_SECONDS = 1.0
OUTAGE_SECONDS = 120
"""How long the zone may be unavailable before the command gives up."""

T = TypeVar("T")


def is_outage(error: ClientError) -> bool:
    """Whether a step that is safe to repeat may succeed later."""
    return error.kind is not FailureKind.REFUSED


def through_outages(step: Callable[[], T]) -> T:
    """Repeat a step while the zone is unavailable, and say why. A refusal is raised at once.

    It is also repeated after an unknown outcome. So it must only read, have the same effect when
    it runs twice, or first check what its last attempt did.
    """
    deadline = time.monotonic() + OUTAGE_SECONDS
    has_said = False
    while True:
        try:
            return step()
        except ClientError as error:
            if not is_outage(error) or time.monotonic() > deadline:
                raise
            if not has_said:
                echo(f"Retrying for up to {OUTAGE_SECONDS} s: {error}", err=True)
                has_said = True
        time.sleep(POLL_SECONDS)
