"""Applies a manifest, and records its *rewrites*: the fields that admission has changed.

The record is an annotation on the object: see ``resources.rewrites``.
"""

import contextlib

from onezone_operator import naming
from onezone_operator.errors import Conflict, Forbidden
from onezone_operator.kube.interface import KubeApi
from onezone_operator.models.observed import Manifest
from onezone_operator.resources.drift import find_rewrites
from onezone_operator.resources.rewrites import read_rewrites, with_rewrites


async def apply_and_record(
    kube: KubeApi, manifest: Manifest, *, live: Manifest | None, condition: dict[str, str]
) -> None:
    """Apply ``manifest``, and record on the object which fields admission has changed.

    ``condition`` has the uid or resourceVersion that the object must have, if any. ``live`` is the
    object before, or None. If the rewrites differ from those recorded on it, a second apply updates
    the record; a conflict in that one is ignored.

    Raises:
        Conflict: the precondition does not hold.
        Forbidden: admission has changed the number of replicas.
    """
    known = read_rewrites(live)
    stored = await _apply(kube, with_rewrites(manifest, known), condition)
    rewrites = find_rewrites(manifest, stored)
    if "spec.replicas" in rewrites:
        raise Forbidden(f"an admission policy sets spec.replicas to {stored['spec']['replicas']}")
    if rewrites != known:
        unchanged = {key: stored["metadata"][key] for key in ("uid", "resourceVersion")}
        # A patch would let the policy rewrite its own result. After a conflict, such as with a
        # new status, the next reconciliation applies the manifest again.
        with contextlib.suppress(Conflict):
            await _apply(kube, with_rewrites(manifest, rewrites), unchanged)


async def _apply(kube: KubeApi, manifest: Manifest, condition: dict[str, str]) -> Manifest:
    """Apply a manifest with the uid or resourceVersion in ``condition`` as its precondition."""
    conditional = {**manifest, "metadata": {**manifest["metadata"], **condition}}
    return await kube.apply(conditional, manager=naming.FIELD_MANAGER)
