"""Builds the manifest of a zone's copy, for ``restore --as``."""

from typing import Any

from onezone_operator import naming
from onezone_operator.errors import Invalid
from onezone_operator.models.copies import spec_of_copy, without
from onezone_operator.models.observed import Manifest
from onezone_operator.plugin.gather import parse_zone


def restored_zone(
    zone: Manifest, name: str, source: dict[str, Any], *, inactive: bool = False
) -> Manifest:
    """Return the manifest of a new OneZone ``name``, which copies ``zone`` and starts from a
    backup.

    ``source`` names the backup or the point in the archive, and becomes ``spec.bootstrap.restore``.
    The copy lacks the original's fixed addresses, and its scheduled backups are suspended. With
    ``inactive``, it leaves the hosts alone.

    Raises:
        Invalid: the zone has no storage in which to find the source.
    """
    if "archive" in source:
        own = zone["metadata"]["name"]
        if "archive" not in zone["spec"]:
            raise Invalid(f"zone {own} has no spec.archive")
        point = {"zoneName": own, **source["archive"]}
        source = {"archive": point, "storage": zone["spec"]["archive"]["storage"]}
    effective = parse_zone({**zone, "metadata": {"uid": "", **zone["metadata"]}})
    if "location" in source:
        storage = (zone["spec"].get("backup") or {}).get("storage")
        if storage is None and (schedule := effective.spec.backup) and schedule.storage:
            storage = schedule.storage.model_dump(by_alias=True, exclude_defaults=True)
        source = {**source, "storage": storage}
    if inactive:
        source = {**source, "inactive": True}
    return {
        "apiVersion": naming.API_VERSION,
        "kind": naming.KIND,
        "metadata": {"name": name, "namespace": zone["metadata"]["namespace"]},
        "spec": {
            **_spec_of_copy(zone["spec"], inactive=inactive),
            **({"profile": effective.spec.profile} if effective.spec.profile else {}),
            "bootstrap": {"restore": source},
        },
    }


def _spec_of_copy(spec: Manifest, *, inactive: bool) -> Manifest:
    """Return ``spec`` without what a copy must not inherit, and with its backups suspended.

    That is ``paused``, ``hibernated``, ``standby.promote``, and the fields that claim a name, an
    address or a port. ``endpoint`` is kept, without its fixed address and node port, only if it has
    no annotations and the copy is not ``inactive``.
    """
    copy = without(spec_of_copy(spec), [("hibernated",), ("paused",)])
    endpoint = spec.get("endpoint")
    # An annotation may claim the original's address, or be all that keeps a load balancer private.
    if endpoint and not inactive and not endpoint.get("annotations"):
        pinned = [("nodePort",), ("loadBalancerIP",), ("metallb", "address")]
        copy["endpoint"] = without(endpoint, pinned)
    return copy
