"""Plans the writes that bring objects back to their manifests."""

from collections.abc import Iterable

from onezone_operator.models.observed import Manifest, ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.objects.console import is_dispensable
from onezone_operator.reconcile.refusals import find_refusal
from onezone_operator.reconcile.steps import ApplyObjects, Step
from onezone_operator.resources.drift import find_drift
from onezone_operator.resources.metadata import is_foreign
from onezone_operator.resources.policies import POLICY

_WORKLOADS = frozenset({"Deployment", "StatefulSet"})


def plan_drift(zone: OneZone, observed: ObservedZone, wanted: Iterable[Manifest]) -> Step | None:
    """Return the step that applies the ``wanted`` manifests whose live objects differ, or None.

    The step skips objects that another controller keeps reverting, and an optional console object
    that belongs to someone else. It also skips those that Kubernetes has refused, workloads that
    follow a refused ConfigMap in ``wanted``, and new workloads that follow a refused NetworkPolicy.
    If nothing else remains, it applies one refused object, so that no caller assumes that
    everything is written.
    """
    differing: list[Manifest] = []
    reasons: list[str] = []
    refused: dict[str, Step] = {}
    for manifest in wanted:
        kind = manifest["kind"]
        name = manifest["metadata"]["name"]
        live = observed.objects.get((kind, name))
        if live is not None and is_dispensable(zone, (kind, name)) and is_foreign(zone, live):
            continue
        drift = find_drift(manifest, live)
        if not drift or (kind, name) in observed.contested:
            continue
        alone = ApplyObjects((manifest,), (f"{kind}/{name}: {drift[0]}",))
        # Pods must neither start with an old configuration, nor be created unprotected.
        is_new = live is None and not (name == zone.name and observed.pods)
        lacks_base = "ConfigMap" in refused or (is_new and POLICY in refused)
        if find_refusal(zone, observed, alone):
            refused.setdefault(kind, alone)
        elif not (kind in _WORKLOADS and lacks_base):
            differing.append(manifest)
            reasons += alone.reasons
    if differing:
        return ApplyObjects(tuple(differing), tuple(reasons))
    return next(iter(refused.values()), None)
