"""Plans changes of ``spec.storage``: volumes grow one server at a time, and never shrink.

First the PVCs are expanded, the leader's last, each after the previous one has finished. Nothing is
restarted. Then the StatefulSet, whose PVC template is immutable, is recreated without deleting its
pods, so that later servers get the new size. No progress is stored: a template that differs from
the spec means an unfinished change, and the volumes show how far it has got.

A new storage class, or a size to which Kubernetes refuses to expand, only changes the template.
Servers get it when they are replaced (OneZoneTask ReplaceServer).
"""

from collections.abc import Iterable

from onezone_operator import naming
from onezone_operator.models.observed import Manifest, ObservedVolume, ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.quantity import amount, are_equal
from onezone_operator.reconcile.quorum import Diagnosis, Health
from onezone_operator.reconcile.servers.membership import known_size
from onezone_operator.reconcile.steps import ExpandVolume, RecreateStatefulSet, Rest, Step, Wait
from onezone_operator.reconcile.verdict import Verdict
from onezone_operator.resources.children import Shape, build_sized_stateful_set
from onezone_operator.resources.labels import build_label_patch

CONDITION = "VolumesInSync"
REFUSED = "ExpansionRefused"
SHRUNK = "ShrinkRefused"
REFUSALS = frozenset({REFUSED, SHRUNK})
"""Reasons of the condition that ask a user to do something."""

_FULL = "full"
"""The database state that a server reports when its disk is full."""

_ADVICE = (
    "Set storage.size back, or replace the servers one at a time (OneZoneTask ReplaceServer): new "
    "volumes get the size and the storage class of the spec"
)


def _template(zone: OneZone, observed: ObservedZone) -> tuple[str, str | None] | None:
    """Return size and storage class of the StatefulSet's PVC template, if there is one."""
    live = observed.objects.get(("StatefulSet", zone.name))
    if live is None:
        return None
    claim = live["spec"]["volumeClaimTemplates"][0]["spec"]
    return str(claim["resources"]["requests"]["storage"]), claim.get("storageClassName")


def _template_difference(zone: OneZone, observed: ObservedZone) -> str | None:
    """Describe how the PVC template's size, class or labels differ from the spec, or return
    None.
    """
    template = _template(zone, observed)
    if template is None:
        return None
    storage = zone.spec.storage
    size, name = template
    if not are_equal(size, storage.size):
        return f"new volumes get {size}, storage.size is {storage.size}"
    if name != storage.storage_class_name:
        wanted = storage.storage_class_name or "the cluster's default"
        return (
            f"new volumes get storage class {name or 'default'}, storage.storageClassName is "
            f"{wanted}"
        )
    claim = observed.objects["StatefulSet", zone.name]["spec"]["volumeClaimTemplates"][0]
    if build_label_patch(zone, claim["metadata"]) is not None:
        return "new volumes get other labels than spec.labels"
    return None


def _servers_volumes(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis
) -> dict[str, ObservedVolume]:
    """Return the members' PVCs by server name, except unbound and terminating ones."""
    volumes = {}
    for ordinal in range(known_size(zone, diagnosis)):
        volume = observed.volume(naming.volume_name(zone.name, ordinal))
        if volume is not None and volume.is_bound and not volume.is_terminating:
            volumes[naming.server_name(zone.name, ordinal)] = volume
    return volumes


def _size(volume: ObservedVolume) -> str:
    """Return the volume's size, or an empty string if it is unknown."""
    return volume.capacity or volume.requested or ""


def _is_less(size: str, than: str) -> bool:
    """Return True if both are valid Kubernetes quantities, and ``size`` is the smaller."""
    left = amount(size)
    right = amount(than)
    return left is not None and right is not None and left < right


def _has_other_class(zone: OneZone, volume: ObservedVolume) -> bool:
    """Return True if the spec and the PVC both name a storage class, and these differ."""
    wanted = zone.spec.storage.storage_class_name
    return wanted is not None and volume.storage_class not in {None, wanted}


def _must_grow(zone: OneZone, volume: ObservedVolume) -> bool:
    """Return True if the volume is smaller than the spec's size, and has no other storage class.

    A volume of another class is replaced, not expanded.
    """
    return _is_less(_size(volume), zone.spec.storage.size) and not _has_other_class(zone, volume)


def _is_requested(zone: OneZone, volume: ObservedVolume) -> bool:
    """Return True if the PVC already requests the spec's size."""
    return are_equal(volume.requested, zone.spec.storage.size)


def _shrink_refusal(
    zone: OneZone, observed: ObservedZone, volumes: Iterable[ObservedVolume]
) -> str | None:
    """Return a refusal if the spec would shrink the volumes, else None.

    Going back to a size that some server still has only cancels an unfinished expansion, and the
    larger volumes stay. A volume that was enlarged by hand does not count either.
    """
    template = _template(zone, observed)
    size = zone.spec.storage.size
    if template is None or not _is_less(size, template[0]):
        return None
    sizes = [known for volume in volumes if (known := _size(volume))]
    if not all(_is_less(size, existing) for existing in sizes):
        return None
    smallest = min(sizes, key=lambda existing: amount(existing) or 0, default=template[0])
    return (
        f"Volumes cannot shrink: each server has {smallest} or more, storage.size is {size}. Set "
        f"storage.size to {smallest}; for smaller volumes create another OneZone from a backup"
    )


def _refusal(zone: OneZone, observed: ObservedZone) -> str:
    """Return the message that Kubernetes has refused to expand a volume, or "" if it has not.

    The refusal is from this reconciliation, or from the condition VolumesInSync if the spec has not
    changed since.
    """
    if observed.refusal:
        return f"{observed.refusal}. {_ADVICE}"
    known = zone.status.condition(CONDITION)
    if known is None or known.reason != REFUSED:
        return ""
    return known.message if known.observed_generation == zone.metadata.generation else ""


def plan_terminating_stateful_set(zone: OneZone, observed: ObservedZone) -> Step | None:
    """Return a ``Wait`` while the StatefulSet is terminating, since any change would be lost."""
    live = observed.objects.get(("StatefulSet", zone.name))
    if live is None or not live["metadata"].get("deletionTimestamp"):
        return None
    return Wait("StatefulSetTerminating", "Waiting until the old StatefulSet is gone")


def plan_full_volume(zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis) -> Step | None:
    """Plan to expand the volume of a server whose disk is full, if the spec's size is larger.

    Return None if there is no such volume, its expansion is already requested, or a refused
    expansion may not be retried yet. That server is out of service anyway, so this waits for
    neither a quorum nor other servers. Full disks may be the reason why there is no quorum.
    """
    if _refusal(zone, observed) and not observed.asks_again:
        return None
    for server, volume in _servers_volumes(zone, observed, diagnosis).items():
        report = observed.reports.get(server)
        is_full = report is not None and report.database == _FULL
        if is_full and _must_grow(zone, volume) and not _is_requested(zone, volume):
            return _expand(zone, server, volume)
    return None


def plan_volumes(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, shape: Shape
) -> Step | None:
    """Plan to expand the next PVC or to recreate the StatefulSet, or return a ``Wait`` or None.

    The wait reports a change in progress, or a refused one. Return None if nothing has to change,
    or the StatefulSet's controller lags. Also return None during scaling or while a server is
    unhealthy, so that a storage failure costs one server at most. Nothing is restarted, so no
    maintenance window is needed.
    """
    volumes = _servers_volumes(zone, observed, diagnosis)
    statefulset = observed.statefulset
    if not _is_healthy(observed, diagnosis) or statefulset is None or not statefulset.is_current:
        return None
    shrunk = _shrink_refusal(zone, observed, volumes.values())
    if shrunk is not None:
        return Wait(SHRUNK, shrunk, is_trouble=True, is_slow=True)
    refused = _refusal(zone, observed)
    growing = _growing(zone, volumes, diagnosis)
    for server, volume in growing.items():
        if _is_requested(zone, volume):
            return _await_growth(zone, server, volume)
    if growing and (not refused or observed.asks_again):
        server = next(iter(growing))
        return _expand(zone, server, growing[server])
    step = _plan_template(zone, observed, volumes.values(), shape)
    if step is None and growing:
        return Wait(REFUSED, refused, is_trouble=True, is_slow=True)
    return step


def plan_volume_change(volume_step: Step | None) -> Step | None:
    """Return the result of ``plan_volumes`` if it changes something, or else None."""
    return None if isinstance(volume_step, Rest) else volume_step


def plan_volume_wait(volume_step: Step | None) -> Step | None:
    """Return the result of ``plan_volumes`` if it is a wait, or else None."""
    return volume_step if isinstance(volume_step, Rest) else None


def _growing(
    zone: OneZone, volumes: dict[str, ObservedVolume], diagnosis: Diagnosis
) -> dict[str, ObservedVolume]:
    """Return the volumes that must be expanded, by server name, with the leader's last."""
    leader = diagnosis.leader.name if diagnosis.leader is not None else None
    small = [entry for entry in volumes.items() if _must_grow(zone, entry[1])]
    return dict(sorted(small, key=lambda entry: (entry[0] == leader, entry[0])))


def _is_healthy(observed: ObservedZone, diagnosis: Diagnosis) -> bool:
    """Return True if all members are healthy, ready voters, and no scaling is in progress."""
    statefulset = observed.statefulset
    if diagnosis.health is not Health.HEALTHY or statefulset is None:
        return False
    pods = observed.ready_servers
    members = {member.name for member in diagnosis.voters}
    return (
        diagnosis.is_settled
        and len(members) == len(diagnosis.members) == len(observed.pods) == statefulset.replicas
        and members <= pods
    )


def _expand(zone: OneZone, server: str, volume: ObservedVolume) -> ExpandVolume:
    """Return the step that expands a server's PVC to the spec's size."""
    size = zone.spec.storage.size
    return ExpandVolume(server, volume.name, volume.uid, volume.version, _size(volume), size)


def _await_growth(zone: OneZone, server: str, volume: ObservedVolume) -> Wait:
    """Return the ``Wait`` for a volume's expansion, with its state in the message."""
    state = f" ({volume.resize})" if volume.resize else ""
    text = (
        f"Waiting for the volume of {server} to grow from {_size(volume)} to "
        f"{zone.spec.storage.size}{state}"
    )
    if "FileSystemResizePending" in volume.resize:
        text += (
            f". If it stays so, the driver grows file systems only when they are mounted: "
            f"kubectl -n {zone.namespace} delete pod {server}"
        )
    return Wait("VolumeGrowing", text, is_trouble=volume.is_resize_failing)


def _plan_template(
    zone: OneZone, observed: ObservedZone, volumes: Iterable[ObservedVolume], shape: Shape
) -> Step | None:
    """Plan to recreate the StatefulSet if its PVC template differs from the spec, or return None.

    Return a ``Wait`` instead while it still owns a PVC, which would be deleted with it.
    """
    difference = _template_difference(zone, observed)
    if difference is None:
        return None
    if any(volume.is_owned for volume in volumes):
        return Wait("VolumesReleased", "Waiting until no volume belongs to the old StatefulSet")
    live = observed.objects["StatefulSet", zone.name]
    return RecreateStatefulSet(
        _build_new(zone, shape),
        live["metadata"].get("uid", ""),
        live["metadata"].get("resourceVersion", ""),
        difference,
    )


def _build_new(zone: OneZone, shape: Shape) -> Manifest:
    """Build the StatefulSet that will replace the old one."""
    return build_sized_stateful_set(zone, shape.with_new_claims())


def judge_volumes(zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis) -> Verdict:
    """Evaluate the condition VolumesInSync: existing and future volumes match the spec."""
    volumes = _servers_volumes(zone, observed, diagnosis)
    if _template(zone, observed) is None and not volumes:
        return Verdict("Unknown", "NotCreated", "There are no volumes yet")
    shrunk = _shrink_refusal(zone, observed, volumes.values())
    if shrunk is not None:
        return Verdict("False", SHRUNK, shrunk)
    size = zone.spec.storage.size
    growing = _growing(zone, volumes, diagnosis)
    if growing:
        refused = _refusal(zone, observed)
        asked = [volume for volume in growing.values() if _is_requested(zone, volume)]
        if refused and not asked:
            return Verdict("False", REFUSED, refused)
        small = ", ".join(f"{server} {_size(volume)}" for server, volume in growing.items())
        failed = "; ".join(volume.resize for volume in asked if volume.is_resize_failing)
        trouble = f" ({failed})" if failed else ""
        return Verdict("False", "Growing", f"Expanding to {size}: {small}{trouble}")
    difference = _template_difference(zone, observed)
    if difference is not None:
        return Verdict("False", "OlderTemplate", difference)
    moving = [
        f"{server} {volume.storage_class}"
        for server, volume in volumes.items()
        if _has_other_class(zone, volume)
    ]
    if moving:
        return Verdict(
            "False",
            "OlderStorageClass",
            f"Existing volumes keep their storage class: {', '.join(moving)}. Replace these "
            "servers one at a time (OneZoneTask ReplaceServer)",
        )
    return Verdict("True", "UpToDate", f"Every volume has {size} or more")
