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
    """Return True for the console's objects, if the spec asks for no Ingress.

    The zone then tolerates someone else's object of that name. The console is enabled by default,
    so a name clash must not block a zone that never asked for it.
    """
    return zone.spec.console.ingress is None and key in (*_ingress_keys(zone), _service_key(zone))


def _ingress_keys(zone: OneZone) -> tuple[ObjectKey, ...]:
    """Return the objects of spec.console.ingress. The Ingress is last."""
    trust = naming.console_trust_name(zone.name)
    name = naming.console_name(zone.name)
    return (naming.TRANSPORT_KIND, trust), ("Secret", trust), (INGRESS, name)


def _service_key(zone: OneZone) -> ObjectKey:
    return "Service", naming.console_name(zone.name)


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
    """Plan to delete an object that spec.console no longer asks for, if there is one."""
    console = zone.spec.console
    spare = [] if console.ingress else list(_ingress_keys(zone))
    for key in spare if console.enabled else (*spare, _service_key(zone)):
        if (live := _own(zone, observed, key)) and not live["metadata"].get("deletionTimestamp"):
            return DeleteObject(*key, live["metadata"]["uid"], "which is disabled")
    return None


def build_console_status(zone: OneZone, observed: ObservedZone) -> ConsoleStatus | None:
    """Build ``status.console``, or return None if it would be empty.

    It has the URL of an enabled console once its Service or Ingress exists, and the Ingress's name
    while that is wanted, or one of its objects still exists.
    """
    is_exposed = zone.spec.console.ingress is not None
    keys = _ingress_keys(zone)
    is_there = _own(zone, observed, keys[-1] if is_exposed else _service_key(zone)) is not None
    has_ingress = is_exposed or any(_own(zone, observed, key) for key in keys)
    status = ConsoleStatus(
        url=console_url(zone) if zone.spec.console.enabled and is_there else None,
        ingress=naming.console_name(zone.name) if has_ingress else None,
    )
    return None if status == ConsoleStatus() else status


def _own(zone: OneZone, observed: ObservedZone, key: ObjectKey) -> Manifest | None:
    """Return one of the console's objects, or None if it is missing or not this zone's."""
    live = observed.objects.get(key)
    return None if live is None or is_foreign(zone, live) else live
