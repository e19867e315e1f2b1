"""Plans the deletion of the console's Service and Ingress, and builds their status.

Ingresses are not watched, so that only zones that have one need access to them. The status is
written before each step, and names the Ingress for as long as it may exist.
"""

from onezone_operator import naming
from onezone_operator.models.console import ConsoleStatus
from onezone_operator.models.observed import Manifest, ObjectKey, ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.steps import DeleteObject, Step
from onezone_operator.resources.console import INGRESS, console_url
from onezone_operator.resources.metadata import is_foreign


def is_dispensable(zone: OneZone, key: ObjectKey) -> bool:
    """Return True for the console's Service and Ingress, if the spec asks for no Ingress.

    The zone then tolerates someone else's object of that name. The console is enabled by default,
    so a name clash must not block a zone that never asked for it.
    """
    kind, name = key
    is_console = kind in {"Service", INGRESS} and name == naming.console_name(zone.name)
    return is_console and zone.spec.console.ingress is None


def wants_ready_only(observed: ObservedZone) -> bool:
    """Return True if the console's Service should route only to ready pods.

    That is so while one server is fenced (isolated on purpose) and an unfenced one is ready. A
    fenced server refuses connections, and no selector can tell its pod from the others. If no
    server is ready, some refused connections are better than no console.
    """
    pods = observed.pods
    has_ready = any(pod.ready and not pod.is_fenced for pod in pods)
    return has_ready and any(pod.is_fenced for pod in pods)


def plan_spare_console(zone: OneZone, observed: ObservedZone) -> Step | None:
    """Plan to delete the Ingress or Service that spec.console no longer asks for, if any."""
    console = zone.spec.console
    for kind, is_wanted in ((INGRESS, console.ingress is not None), ("Service", console.enabled)):
        live = _own(zone, observed, kind)
        if live is not None and not is_wanted and not live["metadata"].get("deletionTimestamp"):
            metadata = live["metadata"]
            return DeleteObject(kind, metadata["name"], metadata["uid"], "which is disabled")
    return None


def build_console_status(zone: OneZone, observed: ObservedZone) -> ConsoleStatus | None:
    """Build ``status.console``, or return None if it would be empty.

    It has the URL of an enabled console once its Service or Ingress exists, and the Ingress's name
    while that is wanted or still exists.
    """
    is_exposed = zone.spec.console.ingress is not None
    is_there = _own(zone, observed, INGRESS if is_exposed else "Service") is not None
    has_ingress = is_exposed or _own(zone, observed, INGRESS) is not None
    status = ConsoleStatus(
        url=console_url(zone) if zone.spec.console.enabled and is_there else None,
        ingress=naming.console_name(zone.name) if has_ingress else None,
    )
    return None if status == ConsoleStatus() else status


def _own(zone: OneZone, observed: ObservedZone, kind: str) -> Manifest | None:
    """Return the console's object of this kind, or None if it is missing or not this zone's."""
    live = observed.objects.get((kind, naming.console_name(zone.name)))
    return None if live is None or is_foreign(zone, live) else live
