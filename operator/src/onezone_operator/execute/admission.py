"""Checks with a dry run that Kubernetes would admit the pod or StatefulSet that a step needs.

Without the check, a quota or a policy would be noticed only after a healthy server was stopped, or
a new one registered. Repairs are never checked: a broken server has nothing to lose.
"""

from onezone_operator import naming
from onezone_operator.errors import Conflict, Forbidden, Invalid
from onezone_operator.kube.interface import KubeApi
from onezone_operator.models.observed import Manifest, ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.refusals import needs_more_pods
from onezone_operator.reconcile.steps import (
    RecreateStatefulSet,
    RegisterMember,
    RemoveMember,
    ReplacePod,
    SetReplicas,
    Step,
)
from onezone_operator.resources.admission import build_server_pod, fits_only_in_place


async def check_admission(kube: KubeApi, zone: OneZone, observed: ObservedZone, step: Step) -> None:
    """Dry-run the creation of the pod or StatefulSet that is needed after ``step``, if any.

    The check is skipped if the OneZone's ``SKIP_DRY_RUN_ANNOTATION`` is "true".

    Raises:
        Forbidden: the dry run was refused, and the real creation would be too.
    """
    manifest = _build_needed(zone, observed, step)
    if manifest is None or zone.metadata.annotations.get(naming.SKIP_DRY_RUN_ANNOTATION) == "true":
        return
    try:
        await kube.try_create(manifest)
    except Conflict:
        return  # The name is checked last, so admission has passed.
    except (Forbidden, Invalid) as error:
        if await _is_conclusive(kube, zone, manifest):
            raise Forbidden(f"its new {manifest['kind']} would be refused: {error.said}") from error


def _build_needed(zone: OneZone, observed: ObservedZone, step: Step) -> Manifest | None:
    """Return the pod or StatefulSet to dry-run before ``step``, or None if none is needed."""
    ready = observed.ready_servers
    match step:
        case RecreateStatefulSet():
            return step.manifest
        case RegisterMember() if needs_more_pods(zone, observed, step):
            server = step.server
        case ReplacePod() if step.server in ready:
            server = step.server
        case RemoveMember() if step.server in ready and _stays(zone, step.server):
            server = step.server
        case SetReplicas(after=0) if ready and not zone.spec.hibernated:
            server = min(ready)  # A restore stops all servers.
        case _:
            return None
    return build_server_pod(observed.objects["StatefulSet", zone.name], server)


def _stays(zone: OneZone, server: str) -> bool:
    """Return True if the server's ordinal is below ``spec.replicas``, so its pod is still
    wanted.
    """
    ordinal = naming.server_ordinal(zone.name, server)
    return ordinal is not None and ordinal < zone.spec.replicas


async def _is_conclusive(kube: KubeApi, zone: OneZone, manifest: Manifest) -> bool:
    """Return True if a refused dry run of ``manifest`` means that its real creation would fail too.

    Return False if a quota has room for the object only once its predecessor is deleted, or if the
    operator may not read quotas.
    """
    try:
        quotas = await kube.list_objects("ResourceQuota", zone.namespace, selector="")
    except Forbidden:
        return False  # Such a role allows no dry run of pods either.
    selector = naming.zone_selector(zone.name)
    return not any(
        fits_only_in_place(quotas, old=live, new=manifest)
        for live in await kube.list_objects(manifest["kind"], zone.namespace, selector=selector)
        if live["metadata"]["name"] == manifest["metadata"]["name"]
    )
