"""Runs the operator in kopf, which handles signals and calls ``startup``."""

import kopf

from onezone_operator.config import Settings
from onezone_operator.handlers import startup


def run(settings: Settings) -> None:
    """Serve until a signal says to stop."""
    kopf.run(
        standalone=True,
        clusterwide=not settings.namespaces,
        namespaces=settings.namespaces,
        memo=startup.Runtime(settings),
    )
