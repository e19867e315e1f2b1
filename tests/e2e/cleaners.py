"""The chart's connection cleaner, which the other tests run without."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from tests.e2e import kube, timeouts
from tools.envs import clusters

NAMESPACE = "kube-system"


def pods() -> list[dict[str, Any]]:
    """Return the cleaner's pods."""
    selector = "app.kubernetes.io/name=onezone-operator-cleaner"
    found: list[dict[str, Any]]
    found = kube.kubectl_json("-n", NAMESPACE, "get", "pods", "-l", selector)["items"]
    return found


@contextmanager
def running() -> Iterator[None]:
    """Run the cleaner on every node, as docs/how-to/install.md has it installed."""
    upgrade = ("helm", "upgrade", clusters.RELEASE, clusters.CHART, "-n", clusters.NAMESPACE)
    upgrade += ("--reuse-values", "--skip-crds", "--wait", "--set")
    kube.run(*upgrade, "connectionCleaner.enabled=true", seconds=timeouts.OPERATOR_READY)
    try:
        yield
    finally:
        kube.run(*upgrade, "connectionCleaner.enabled=false", seconds=timeouts.OPERATOR_READY)
        # kubectl refuses to drain a node that has a pod of a deleted DaemonSet.
        kube.wait_until("the cleaners are gone", lambda: not pods(), timeouts.OPERATOR_READY)
