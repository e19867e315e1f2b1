"""Builds all child objects of a zone, in the order in which they must be created.

A ``Shape`` holds the builders' inputs other than the spec, such as the replica count and the
existing StatefulSet.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace

from onezone_operator import naming
from onezone_operator.models.backups import BackupStorage
from onezone_operator.models.base import SecretReference
from onezone_operator.models.observed import Manifest, ObjectKey
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.placement import Placement, read_placement
from onezone_operator.resources.configuration import build_config_map
from onezone_operator.resources.metadata import with_digest
from onezone_operator.resources.pod_settings import build_spread
from onezone_operator.resources.policies import build_policies
from onezone_operator.resources.servers import build_disruption_budget, build_stateful_set
from onezone_operator.resources.services import (
    build_access,
    build_any_service,
    build_leader_service,
    build_leader_slice,
    build_second_slice,
    build_servers_service,
)

_CLAIMS = "volumeClaimTemplates"


@dataclass(frozen=True, slots=True)
class Shape:
    """The builders' inputs other than the spec.

    Attributes:
        zone_uuid: identity of the zone.
        replicas: the StatefulSet's replica count.
        voters: the number of voting members.
        bootstrap: the server that may create the zone's database, or empty.
        live_stateful_set: the existing StatefulSet.
        forced_bootstrap: the request to rebuild the zone, as JSON, or empty.
        restore_storage: the storage of the backup that a server restores before it starts.
        backup_storages: the storages of existing and future backups.
        import_digest: the digest of the approved import, until the first server has run it.
        recovery_key: the Secret with the key of the backup that a server restores.
        placement: the limits to set; None keeps those of the existing StatefulSet.
        retired_bootstrap: a request that servers must no longer read.
    """

    zone_uuid: str
    replicas: int
    voters: int
    bootstrap: str
    live_stateful_set: Manifest | None = None
    forced_bootstrap: str = ""
    restore_storage: BackupStorage | None = None
    backup_storages: tuple[BackupStorage, ...] = ()
    import_digest: str = ""
    recovery_key: SecretReference | None = None
    retired_bootstrap: str = ""
    placement: Placement | None = None

    def with_new_claims(self) -> Shape:
        """Return a copy of this shape for recreating the StatefulSet with the spec's PVC template.

        The copy drops the existing StatefulSet, whose PVC template would be reused, but keeps its
        topology spread limits.
        """
        placement = read_placement(self.live_stateful_set)
        return replace(self, live_stateful_set=None, placement=placement)


def build_children(zone: OneZone, shape: Shape) -> tuple[Manifest, ...]:
    """Build the servers' StatefulSet and its supporting objects, each annotated with its hash.

    Secrets, the console, FireEdge and OneFlow are not included. The StatefulSet is last, because
    its pods need all the rest.
    """
    children = (
        *build_access(zone),
        _build_config_map(zone, shape),
        build_leader_service(zone),
        build_any_service(zone),
        build_servers_service(zone),
        build_leader_slice(zone),
        *([build_second_slice(zone)] if zone.has_second_family else []),
        build_disruption_budget(zone, voters=shape.voters),
        *build_policies(
            zone,
            backup_storages=shape.backup_storages,
            restore_storage=shape.restore_storage,
            is_rebuilt=bool(shape.forced_bootstrap),
        ),
    )
    return (*(with_digest(each) for each in children), build_sized_stateful_set(zone, shape))


def build_found_config_map(zone: OneZone, shape: Shape) -> Manifest:
    """Build the zone's ConfigMap, annotated with its hash for drift detection."""
    return with_digest(_build_config_map(zone, shape))


def _build_config_map(zone: OneZone, shape: Shape) -> Manifest:
    """Build the ConfigMap with oned.conf, the bootstrap server and any request to rebuild the zone.

    A request that equals ``shape.retired_bootstrap`` is no longer needed, and is stored under a key
    that no server reads.
    """
    request = shape.forced_bootstrap
    if not request or request != shape.retired_bootstrap:
        return build_config_map(zone, bootstrap=shape.bootstrap, forced_bootstrap=request)
    manifest = build_config_map(zone, bootstrap=shape.bootstrap)
    # The key is emptied: a restore makes its tool an owner, so leaving it out would not remove it.
    manifest["data"] |= {naming.FORCED_BOOTSTRAP_KEY: "", naming.RETIRED_BOOTSTRAP_KEY: request}
    return manifest


def build_forgotten_route(zone: OneZone, objects: Mapping[ObjectKey, Manifest]) -> Manifest:
    """Build the leader's EndpointSlice with term 0, so that any leader may overwrite it.

    Applying it fails if the slice has changed since it was observed.
    """
    manifest = build_leader_slice(zone)
    live = objects[manifest["kind"], manifest["metadata"]["name"]]
    manifest["metadata"] |= {
        "resourceVersion": live["metadata"]["resourceVersion"],
        "annotations": {
            **manifest["metadata"].get("annotations", {}),
            naming.TERM_ANNOTATION: "0",
        },
    }
    return with_digest(manifest)


def build_sized_stateful_set(zone: OneZone, shape: Shape) -> Manifest:
    """Build the servers' StatefulSet with ``shape.replicas`` pods, annotated with its hash.

    It gets the topology spread limits in ``shape.placement``, or else those of the existing
    StatefulSet.
    """
    manifest = build_stateful_set(
        zone,
        replicas=shape.replicas,
        zone_uuid=shape.zone_uuid,
        live=shape.live_stateful_set,
        restore_storage=shape.restore_storage,
        import_digest=shape.import_digest,
        recovery_key=shape.recovery_key,
    )
    if placement := shape.placement or read_placement(shape.live_stateful_set):
        record = placement.model_dump_json(by_alias=True, exclude_none=True)
        manifest["metadata"].setdefault("annotations", {})[naming.PLACEMENT_ANNOTATION] = record
        manifest["spec"]["template"]["spec"] |= build_spread(zone, placement)
    # Leave out the claims: they are copied as the API server normalizes them, which is no drift.
    hashed = {key: value for key, value in manifest["spec"].items() if key != _CLAIMS}
    return with_digest(manifest, of={**manifest, "spec": hashed})
