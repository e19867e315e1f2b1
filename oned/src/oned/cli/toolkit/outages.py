"""Lets commands that poll the API wait out a failover."""

import time
from collections.abc import Callable

from oned.cli.client import ClientError
from oned.cli.terminal import echo
from oned.model.calls.failures import FailureKind

POLL_SECONDS = 1.0
OUTAGE_SECONDS = 120
"""How long the zone may be unavailable before the command gives up."""


def is_outage(error: ClientError) -> bool:
    """Return True unless ``error`` is a refusal, so that an idempotent step is worth retrying."""
    return error.kind is not FailureKind.REFUSED


def through_outages[T](step: Callable[[], T]) -> T:
    """Return the result of ``step``, retrying for ``OUTAGE_SECONDS`` while the zone is down.

    The first retry prints its reason. A refusal is raised immediately. The step is also retried
    after an unknown outcome, so it must only read, be idempotent, or first check what its last
    attempt did.
    """
    deadline = time.monotonic() + OUTAGE_SECONDS
    has_warned = False
    while True:
        try:
            return step()
        except ClientError as error:
            if not is_outage(error) or time.monotonic() > deadline:
                raise
            if not has_warned:
                echo(f"Retrying for up to {OUTAGE_SECONDS} s: {error}", err=True)
                has_warned = True
        time.sleep(POLL_SECONDS)
