"""Plans merge patches: the labels of Secrets and PVCs, and a second IP family's EndpointSlice.

A dual-stack leader Service has one EndpointSlice for each IP family. The functions only return a
``Step`` for the caller to execute, or None if there is nothing to do.
"""

from dataclasses import dataclass, replace
from typing import override

from onezone_operator import naming
from onezone_operator.models.observed import Manifest, ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.effects import State
from onezone_operator.reconcile.refusals import unless_refused
from onezone_operator.reconcile.steps import DeleteObject, ProtectObjects, Step
from onezone_operator.resources.services import second_slice_name

_SLICE = "EndpointSlice"


@dataclass(frozen=True, slots=True)
class PatchObject(Step):
    """Change one part of an object with a merge patch."""

    kind: str
    name: str
    part: str
    change: Manifest

    @property
    def sentence(self) -> str:
        """The step's description for users."""
        return f"Updating the {self.part} of {self.kind} {self.name}"

    @override
    def effect(self, state: State) -> State | None:
        key = (self.kind, self.name)
        observed = state.observed
        if self.part == "labels":
            return state.with_facts(
                label_patches={
                    other: it for other, it in observed.label_patches.items() if other != key
                }
            )
        if (live := observed.objects.get(key)) is not None:
            patched = live | self.change | {"metadata": live["metadata"] | self.change["metadata"]}
            return state.with_facts(objects={**observed.objects, key: patched})
        if self.part != "owner":
            return None
        volumes = (
            replace(it, owners=()) if it.name == self.name else it for it in observed.volumes
        )
        return state.with_facts(volumes=tuple(volumes))


def build_owner_patch(kind: str, name: str, version: str, owners: list[Manifest]) -> PatchObject:
    """Return the step that gives an object exactly these ``owners``, unless it has changed."""
    metadata = {"resourceVersion": version, "ownerReferences": owners}
    return PatchObject(kind, name, "owner", {"metadata": metadata})


def plan_prune_protection(observed: ObservedZone) -> Step | None:
    """Plan to annotate the kept Secrets and PVCs that Argo CD could prune, or return None."""
    return ProtectObjects(observed.unprotected) if observed.unprotected else None


def plan_labels(zone: OneZone, observed: ObservedZone) -> Step | None:
    """Plan to patch the next Secret or PVC whose labels differ from spec.labels.

    Patches that Kubernetes has refused are skipped.
    """
    for key, patch in sorted(observed.label_patches.items()):
        if step := unless_refused(zone, observed, PatchObject(*key, "labels", {"metadata": patch})):
            return step
    return None


def plan_second_route(zone: OneZone, observed: ObservedZone) -> Step | None:
    """Plan to point the second IP family's EndpointSlice at the same pod as the first one.

    If that family is unused, plan to delete its slice. It records no Raft term of its own, so any
    repair or reset of the first slice also reaches it. The leader's hook normally copies the
    endpoint before the operator does.
    """
    name = second_slice_name(zone)
    second = observed.objects.get((_SLICE, name))
    first = observed.objects.get((_SLICE, naming.leader_slice_name(zone.name)))
    if first is None or second is None or second["metadata"].get("deletionTimestamp"):
        return None
    if not zone.has_second_family:
        return DeleteObject(_SLICE, name, second["metadata"]["uid"], "whose IP family is unused")
    endpoints = [
        {**endpoint, "addresses": [pod.second_address]}
        for endpoint in first.get("endpoints") or ()
        for pod in observed.pods
        if pod.second_address and endpoint["addresses"] == [pod.address]
    ]
    present = [endpoint["addresses"] for endpoint in second.get("endpoints") or ()]
    if present == [endpoint["addresses"] for endpoint in endpoints]:
        return None
    version = {"resourceVersion": second["metadata"].get("resourceVersion")}
    return PatchObject(_SLICE, name, "endpoints", {"metadata": version, "endpoints": endpoints})
