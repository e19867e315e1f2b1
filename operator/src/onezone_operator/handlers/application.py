"""Runs the operator in kopf, which handles signals and probes, and calls ``startup``."""

from __future__ import annotations

import kopf

from onezone_operator import naming
from onezone_operator.config import Settings
from onezone_operator.handlers import startup


def run(settings: Settings) -> None:
    """Serve until a signal says to stop."""
    address = naming.ANY_ADDRESS[settings.address_type]
    host = f"[{address}]" if ":" in address else address
    kopf.run(
        standalone=True,
        clusterwide=not settings.namespaces,
        namespaces=settings.namespaces,
        liveness_endpoint=f"http://{host}:{settings.probe_port}/healthz",
        memo=startup.Runtime(settings),
    )
