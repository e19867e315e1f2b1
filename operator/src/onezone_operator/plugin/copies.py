"""Builds the manifest of a zone's copy, for ``restore --as``."""

from __future__ import annotations

from typing import Any

from onezone_operator import naming
from onezone_operator.errors import Invalid
from onezone_operator.models.observed import Manifest


def restored_zone(zone: Manifest, name: str, source: dict[str, Any]) -> Manifest:
    """Return a copy of the OneZone with another name, which starts from a backup.

    Raises:
        Invalid: the zone has no storage in which to find the source.
    """
    if "archive" in source:
        own = zone["metadata"]["name"]
        if "archive" not in zone["spec"]:
            raise Invalid(f"zone {own} has no spec.archive")
        point = {"zoneName": own, **source["archive"]}
        source = {"archive": point, "storage": zone["spec"]["archive"]["storage"]}
    if "location" in source:
        storage = (zone["spec"].get("backup") or {}).get("storage")
        if storage is None:
            raise Invalid(
                f"zone {zone['metadata']['name']} has no spec.backup.storage to find the location"
                " in: name a OneZoneBackup with --backup"
            )
        source = {**source, "storage": storage}
    return {
        "apiVersion": naming.API_VERSION,
        "kind": naming.KIND,
        "metadata": {"name": name, "namespace": zone["metadata"]["namespace"]},
        "spec": {**_spec_of_copy(zone["spec"]), "bootstrap": {"restore": source}},
    }


def _spec_of_copy(spec: Manifest) -> Manifest:
    """Return the spec for a copy of the zone, without addresses and ports that must be unique.

    Its backups are suspended, because their retention would delete those of the original.
    """
    endpoint = {**(spec.get("endpoint") or {})}
    endpoint.pop("nodePort", None)
    endpoint.pop("loadBalancerIP", None)
    if "metallb" in endpoint:
        metallb = endpoint["metallb"].items()
        endpoint["metallb"] = {key: value for key, value in metallb if key != "address"}
    changes: Manifest = {"endpoint": endpoint} if endpoint else {}
    if spec.get("backup"):
        changes["backup"] = {**spec["backup"], "suspend": True}
    if "federation" in spec:
        place = spec["federation"].items()
        changes["federation"] = {key: it for key, it in place if key not in ("address", "nodePort")}
    if "console" in spec:
        changes["console"] = {
            key: value for key, value in spec["console"].items() if key != "ingress"
        }
    running = {key: value for key, value in spec.items() if key not in ("hibernated", "paused")}
    return {**running, **changes}
