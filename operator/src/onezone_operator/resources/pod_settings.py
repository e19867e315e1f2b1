"""Applies spec.pods and spec.scheduling. Every pod template passes through ``adapt_pod``.

A zone without these settings must get the template unchanged, or upgrades would restart it.
"""

from typing import Any

from onezone_operator import naming
from onezone_operator.models.base import Model
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.placement import Placement
from onezone_operator.models.pods import Pods, Volume
from onezone_operator.resources.metadata import digest

_VOLUME_PREFIX = "extra-"
"""No volume of the operator's has it."""

_CLAIM = "persistentVolumeClaim"


def adapt_pod(zone: OneZone, template: dict[str, Any]) -> dict[str, Any]:
    """Return a pod template with the zone's labels, annotations, variables, volumes and DNS.

    Its spec must start from ``containers.build_pod_basics``. ``reconcile.pod_rules`` has refused
    whatever would collide with the operator's own.
    """
    pods = zone.spec.pods
    spec = dict(template["spec"])
    volumes = list(spec.get("volumes", ()))
    # Writable ones first: the first mount of a PVC decides whether its volume is read-only.
    mounts = [_attach(each, volumes) for each in sorted(pods.volumes, key=lambda it: it.read_only)]
    # They come last, so that no $(NAME) in a value of the operator's can refer to them.
    variables = [each.model_dump(by_alias=True, exclude_none=True) for each in pods.env]
    for kind in spec.keys() & {"initContainers", "containers"}:
        spec[kind] = [_extend(each, env=variables, volumeMounts=mounts) for each in spec[kind]]
    if volumes:
        spec["volumes"] = volumes
    annotations = dict(pods.annotations)
    if pods.service_account_annotations and "serviceAccountName" in spec:
        annotations[naming.ACCOUNT_ANNOTATION] = digest(pods.service_account_annotations)
    metadata = dict(template["metadata"])
    for field, added in (("labels", zone.spec.labels | pods.labels), ("annotations", annotations)):
        if added:
            metadata[field] = added | metadata.get(field, {})
    return {"metadata": metadata, "spec": spec | _resolution(pods, spec.get("hostAliases", []))}


def _resolution(pods: Pods, own_aliases: list[dict[str, Any]]) -> dict[str, Any]:
    """Return a pod's hostAliases, dnsConfig and dnsPolicy, as far as they are set.

    The user's aliases are merged with ``own_aliases``, since an address may appear in only one.
    """
    names = {alias["ip"]: alias["hostnames"] for alias in own_aliases}
    for alias in pods.host_aliases:
        names[alias.ip] = [*names.get(alias.ip, ()), *alias.hostnames]
    fields = {
        "hostAliases": [{"ip": ip, "hostnames": hostnames} for ip, hostnames in names.items()],
        "dnsConfig": pods.dns_config and _stated(pods.dns_config),
        "dnsPolicy": pods.dns_policy,
    }
    return {field: value for field, value in fields.items() if value}


def build_affinity(zone: OneZone, *, is_server: bool) -> dict[str, Any]:
    """Return ``{"affinity": ...}`` from spec.scheduling, or {} if there is none.

    Only servers get pod affinity and anti-affinity, which could leave no node for a Job.
    """
    if (affinity := zone.spec.scheduling.affinity) is None:
        return {}
    if not is_server:
        affinity = affinity.model_copy(update={"pod_affinity": None, "pod_anti_affinity": None})
    return {"affinity": stated} if (stated := _stated(affinity)) else {}


def build_spread(zone: OneZone, placement: Placement | None = None) -> dict[str, Any]:
    """Return the servers' ``{"topologySpreadConstraints": ...}``, or {} if there are none.

    They come from ``spec.scheduling``, adjusted by ``placement``, the operator's limit on the
    servers in one failure domain.
    """
    servers = {"matchLabels": naming.selector_labels(zone.name)}
    constraints = [
        constraint.model_dump(by_alias=True, exclude_none=True)
        | {
            "labelSelector": servers
            if constraint.label_selector is None
            else _stated(constraint.label_selector)
        }
        for constraint in (placement or Placement()).constraints(zone.spec.scheduling)
    ]
    return {"topologySpreadConstraints": constraints} if constraints else {}


def _stated(model: Model) -> dict[str, Any]:
    """Return a model as a dict, without the fields that have their default value.

    This omits the empty lists and maps that the API server would drop.
    """
    return model.model_dump(by_alias=True, exclude_defaults=True)


def _attach(volume: Volume, volumes: list[dict[str, Any]]) -> dict[str, Any]:
    """Append a volume from ``spec.pods`` to the pod's ``volumes``, and return its mount.

    If ``volumes`` already has the same PVC, nothing is appended, and the mount refers to that
    entry.
    """
    source = volume.model_dump(
        by_alias=True, exclude_none=True, exclude={"name", "mount_path", "read_only"}
    )
    # Like the operator's own: hook scripts may be run, and a Secret is not for other users.
    for kind, mode in (("configMap", 0o555), ("secret", 0o440)):
        if kind in source:
            source[kind]["defaultMode"] = mode
    mount = {"mountPath": volume.mount_path, "readOnly": volume.read_only}
    if (claim := source.get(_CLAIM)) is not None:
        for other in volumes:
            if other.get(_CLAIM, {}).get("claimName") == claim["claimName"]:
                return {"name": other["name"], **mount}  # a pod that names it twice may never start
        # A read-only mount alone would not keep the kubelet from changing the files' group.
        claim["readOnly"] = volume.read_only
    volumes.append({"name": _VOLUME_PREFIX + volume.name, **source})
    return {"name": volumes[-1]["name"], **mount}


def _extend(container: dict[str, Any], **lists: list[dict[str, Any]]) -> dict[str, Any]:
    """Return a copy of a container with items appended to its list fields, such as ``env``."""
    return container | {
        field: [*container.get(field, ()), *added] for field, added in lists.items() if added
    }
