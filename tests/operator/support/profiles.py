"""OneZones, as an API server stores them after each kind of write."""

import copy
import json
from typing import Any

from onezone_operator.models.crd import build_crd
from onezone_operator.naming import LAST_APPLIED
from tests.operator.support.sealing import SealedWorld
from tests.operator.support.settling import settle

PROFILE = {"profile": "Production"}
SECRET = "onezone-zone-sealing"
CLAIM = "onezone-zone-backups"

_SPEC = build_crd()["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]


def defaulted(spec: dict[str, Any], schema: dict[str, Any] = _SPEC) -> dict[str, Any]:
    """Return ``spec`` with the CRD's defaults."""
    filled = dict(spec)
    for name, field in schema.get("properties", {}).items():
        if name not in filled and "default" in field:
            filled[name] = copy.deepcopy(field["default"])
        if isinstance(filled.get(name), dict):
            filled[name] = defaulted(filled[name], field)
    return filled


def _fields(spec: Any) -> dict[str, Any]:
    items = spec.items() if isinstance(spec, dict) else ()
    return {f"f:{key}": _fields(value) for key, value in items}


def record(how: str, spec: dict[str, Any]) -> dict[str, Any]:
    """Return the metadata that a "create", a "client" apply or a "server" apply leaves."""
    if how == "server":
        return {"managedFields": [{"operation": "Apply", "fieldsV1": _fields({"spec": spec})}]}
    entry = {"operation": "Update", "fieldsV1": _fields({"spec": defaulted(spec)})}
    annotations = {LAST_APPLIED: json.dumps({"spec": spec})} if how == "client" else {}
    return {"managedFields": [entry], "annotations": annotations}


def sync(world: SealedWorld, **spec: Any) -> None:
    """Replace the whole spec by server-side apply, as Flux does."""
    if ("OneZone", "zone") not in world.objects:
        world.declare()
    live = world.objects["OneZone", "zone"]
    live["spec"] = defaulted(spec)
    live["metadata"] |= record("server", spec)
    world.touch(live)


async def plain_zone(**spec: Any) -> SealedWorld:
    """Return a zone of one server that has taken its first backup."""
    world = SealedWorld()
    sync(world, **{"replicas": 1, **spec})
    await settle(world)
    return world
