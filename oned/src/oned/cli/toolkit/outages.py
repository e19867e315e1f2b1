"""Lets commands that poll the API wait out an outage that is longer than a failover."""

from collections.abc import Callable

from oned.cli.client import ClientError
from oned.cli.polling import attempts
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
    for number in attempts(OUTAGE_SECONDS, POLL_SECONDS):
        try:
            return step()
        except ClientError as error:
            if not is_outage(failure := error):
                raise
            if number == 1:
                echo(f"Retrying for up to {OUTAGE_SECONDS} s: {error}", err=True)
    raise failure
