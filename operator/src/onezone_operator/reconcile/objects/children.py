"""Plans the objects that are built from the spec, such as Services and the StatefulSet."""

from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.objects.console import wants_ready_only
from onezone_operator.reconcile.objects.drift import plan_drift
from onezone_operator.reconcile.steps import Step
from onezone_operator.resources.children import Shape, build_children
from onezone_operator.resources.console import build_console


def plan_children(zone: OneZone, observed: ObservedZone, shape: Shape) -> Step | None:
    """Plan to apply the objects that are missing or differ from their manifests, or return None."""
    return plan_drift(zone, observed, build_children(zone, shape))


def plan_console(zone: OneZone, observed: ObservedZone) -> Step | None:
    """Plan to apply the console's Service and Ingress if they differ, or return None."""
    wanted = build_console(zone, observed.ingress_trust, ready_only=wants_ready_only(observed))
    return plan_drift(zone, observed, wanted)
