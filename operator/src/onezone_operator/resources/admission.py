"""Builds a pod as the StatefulSet's controller would, and computes what it takes of a quota."""

from collections.abc import Iterable
from decimal import Decimal

from onezone_operator.models.observed import Manifest
from onezone_operator.models.quantity import amount

_COUNTED = {"pods": "Pod", "count/pods": "Pod", "count/statefulsets.apps": "StatefulSet"}


def build_server_pod(statefulset: Manifest, name: str) -> Manifest:
    """Build the pod that a live StatefulSet would create under this name."""
    metadata = statefulset["metadata"]
    spec = statefulset["spec"]
    template = spec["template"]
    owner = {"apiVersion": "apps/v1", "kind": "StatefulSet", "controller": True}
    claims = [claim["metadata"]["name"] for claim in spec["volumeClaimTemplates"]]
    volumes = [
        {"name": claim, "persistentVolumeClaim": {"claimName": f"{claim}-{name}"}}
        for claim in claims
    ]
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            **template["metadata"],
            "name": name,
            "namespace": metadata["namespace"],
            "ownerReferences": [{**owner, "name": metadata["name"], "uid": metadata["uid"]}],
        },
        "spec": {
            **template["spec"],
            "hostname": name,
            "subdomain": spec["serviceName"],
            "volumes": [*volumes, *template["spec"].get("volumes", ())],
        },
    }


def fits_only_in_place(quotas: Iterable[Manifest], *, old: Manifest, new: Manifest) -> bool:
    """Whether the quotas have room for ``new`` instead of ``old``, but not beside it.

    A dry run of ``new`` is then refused although the replacement would work.
    """
    is_full = False
    for quota in quotas:
        status = quota.get("status") or {}
        for resource, limit in status.get("hard", {}).items():
            hard = amount(limit)
            used = amount(status.get("used", {}).get(resource, "0"))
            needed = _usage(resource, new["kind"], old, new)
            if hard is None or used is None or not needed or used + needed <= hard:
                continue
            if used - _usage(resource, new["kind"], old) + needed <= hard:
                is_full = True
            elif not quota.get("spec", {}).keys() & {"scopes", "scopeSelector"}:
                return False  # A quota with a scope may be for other pods.
    return is_full


def _usage(resource: str, kind: str, *versions: Manifest) -> Decimal:
    """Return how much of a ResourceQuota's ``resource`` an object uses, such as "limits.cpu".

    ``versions`` are manifests of the object, oldest first, and the last one is measured. Containers
    and amounts that it lacks, such as injected sidecars and defaults, are taken from the earlier
    ones.
    """
    if resource in _COUNTED:
        return Decimal(_COUNTED[resource] == kind)
    section = "limits" if resource.startswith("limits.") else "requests"
    name = resource.removeprefix(f"{section}.")
    lasting: dict[str, Decimal] = {}
    initial: dict[str, Decimal] = {}
    for version in versions:
        for group in ("containers", "initContainers"):
            for container in version["spec"].get(group, ()):
                resources = container.get("resources", {})
                # A request defaults to the limit.
                stated = {**resources.get("limits", {}), **resources.get(section, {})}.get(name)
                if (value := amount(str(stated))) is not None:
                    lasts = group == "containers" or container.get("restartPolicy") == "Always"
                    (lasting if lasts else initial)[container["name"]] = value
    overhead = amount(versions[0]["spec"].get("overhead", {}).get(name, "0")) or 0
    return max([sum(lasting.values(), Decimal()), *initial.values()]) + overhead
