"""Takes the fields of a restored object away from the tool that restored it.

The creator of an object manages all its fields, and an apply removes only those that nobody else
manages. So a port, a volume or an annotation that leaves the spec would stay for good.
"""

from onezone_operator import naming
from onezone_operator.errors import Conflict, FactsChanged, NotFound
from onezone_operator.kube.interface import KubeApi
from onezone_operator.models.observed import Manifest


async def release_fields(kube: KubeApi, manifest: Manifest, live: Manifest) -> Manifest:
    """Remove all field managers but the operator from ``live``, if it is about to be adopted.

    That is so if the existing object ``live`` has no owner, and ``manifest`` gives it one. Only
    ``managedFields`` is patched. Returns the patched object, or otherwise ``live``.

    Raises:
        FactsChanged: the object was changed or deleted since it was read.
    """
    if live["metadata"].get("ownerReferences") or not manifest["metadata"].get("ownerReferences"):
        return live
    live = await _patch_metadata(kube, manifest, live, {})  # The cache drops managedFields.
    applier = {"manager": naming.FIELD_MANAGER, "operation": "Apply"}
    entries = live["metadata"].get("managedFields") or []
    own = [entry for entry in entries if applier.items() <= entry.items()]
    # Without any entry, the API server would give all fields to "before-first-apply".
    first = {
        **applier,
        "apiVersion": manifest["apiVersion"],
        "fieldsType": "FieldsV1",
        "fieldsV1": {"f:metadata": {"f:labels": {f"f:{naming.ZONE_LABEL}": {}}}},
    }
    return await _patch_metadata(kube, manifest, live, {"managedFields": own or [first]})


async def _patch_metadata(
    kube: KubeApi, manifest: Manifest, live: Manifest, fields: Manifest
) -> Manifest:
    """Merge ``fields`` into the metadata of the object ``live``, and return the result.

    Raises ``FactsChanged`` if it was changed or deleted since it was read.
    """
    kind = manifest["kind"]
    metadata = live["metadata"]
    change = {"metadata": {"resourceVersion": metadata["resourceVersion"], **fields}}
    try:
        return await kube.patch(
            kind, metadata["namespace"], metadata["name"], change, manager=naming.FIELD_MANAGER
        )
    except (Conflict, NotFound) as error:
        raise FactsChanged(f"{kind} {metadata['name']} was changed meanwhile") from error
