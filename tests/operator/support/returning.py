"""A backup tool for the model of Kubernetes: objects return without UID, owner and status."""

import copy
from collections.abc import Collection
from typing import Any

from onezone_operator import naming
from onezone_operator.models.base import timestamp
from tests.operator.support.world import World

Saved = dict[tuple[str, str], dict[str, Any]]

REQUESTS = (naming.TASK_KIND, naming.BACKUP_KIND)
ESSENTIALS = (naming.KIND, "Secret", "PersistentVolumeClaim")
"""All that some tools restore."""


def save(world: World, kinds: Collection[str] | None = None) -> Saved:
    """Copy the objects of these kinds, or all but pods and Jobs. Disks are not copied."""
    saved = {}
    for (kind, name), live in world.objects.items():
        metadata = live["metadata"]
        is_wanted = (
            kind not in {"Pod", "Job", "Node", "PersistentVolume"}
            if kinds is None
            else kind in kinds
        )
        if not is_wanted or "deletionTimestamp" in metadata:
            continue
        kept = metadata.keys() & {"labels", "annotations", "finalizers"}
        manifest = copy.deepcopy(live | {"metadata": {key: metadata[key] for key in kept}})
        if kind != "PersistentVolumeClaim":  # The model binds a PVC when it is created.
            manifest.pop("status", None)
        saved[kind, name] = manifest
    return saved


def bring_back(world: World, saved: Saved) -> None:
    """Create the saved objects again, in place of those with their names."""
    for (kind, name), manifest in copy.deepcopy(saved).items():
        manifest["metadata"]["creationTimestamp"] = timestamp(world.now)
        world.put(kind, name, manifest)


def return_objects(world: World, kinds: Collection[str] = REQUESTS) -> None:
    """Save the objects of these kinds, and bring them back at once."""
    bring_back(world, save(world, kinds))


def restore_namespace(world: World, saved: Saved | None = None) -> None:
    """Replace all objects with the saved or the present ones. The disks keep their content."""
    saved = save(world) if saved is None else saved
    for key in [key for key in world.objects if key[0] not in {"Node", "PersistentVolume"}]:
        del world.objects[key]
    world.job_pods.clear()
    world.leader = None
    bring_back(world, saved)
