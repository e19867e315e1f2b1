"""spec.pods: what a platform's rules require of every pod of a zone."""

from typing import Annotated, Literal

from pydantic import ConfigDict, Field

from onezone_operator.models.base import Model, StringMap, map_list, rules
from onezone_operator.models.dns import DnsConfig, HostAlias
from onezone_operator.models.quantity import Quantity

ENTRIES_MAX = 32
"""The most labels, annotations, variables or volumes in one field."""

_ID_MAX = 2**31 - 1
_MOUNT_PATH = "^/mnt(/[A-Za-z0-9_][-A-Za-z0-9_.]*)+$"
"""No image has anything below /mnt, so a volume can hide or replace nothing there."""

_Object = Annotated[
    str,
    Field(
        max_length=253, pattern=r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$"
    ),
]
_Map = Annotated[StringMap, Field(max_length=ENTRIES_MAX)]


def _one_of(*names: str) -> str:
    """Return a CEL rule that requires exactly one of these fields."""
    return f"[{', '.join(f'has(self.{name})' for name in names)}].exists_one(it, it)"


class KeySelector(Model):
    """A key of an object in the zone's namespace."""

    name: _Object
    """Name of the object."""

    key: Annotated[str, Field(max_length=253, pattern=r"^\.?[-A-Za-z0-9_][-A-Za-z0-9_.]*$")]
    """The key."""

    optional: bool | None = None
    """Start the pod even if it is missing."""


class FieldSelector(Model):
    """A field of the pod."""

    field_path: Literal[
        "metadata.name",
        "metadata.namespace",
        "metadata.uid",
        "spec.nodeName",
        "spec.serviceAccountName",
        "status.hostIP",
        "status.podIP",
    ]
    """Path of the field."""


class VariableSource(Model):
    """Where a variable's value comes from."""

    model_config = ConfigDict(
        json_schema_extra=rules(
            (
                _one_of("secretKeyRef", "configMapKeyRef", "fieldRef"),
                "valueFrom needs one of secretKeyRef, configMapKeyRef and fieldRef",
            ),
        )
    )

    secret_key_ref: KeySelector | None = None
    """A Secret that the chart's allowed.secrets lists."""

    config_map_key_ref: KeySelector | None = None
    """A ConfigMap that the chart's allowed.configMaps lists."""

    field_ref: FieldSelector | None = None
    """A field of the pod."""


class Variable(Model):
    """An environment variable."""

    model_config = ConfigDict(
        json_schema_extra=rules(
            ("!has(self.value) || !has(self.valueFrom)", "give only one of value and valueFrom"),
        )
    )

    name: Annotated[str, Field(max_length=128, pattern="^[A-Za-z_][A-Za-z0-9_]*$")]
    """Its name. The chart's allowed.environment must list it."""

    value: Annotated[str, Field(max_length=4096, pattern=r"^[^\x00]*$")] | None = None
    """Its value."""

    value_from: VariableSource | None = None
    """Where its value is read when a container starts."""


class ConfigMapVolume(Model):
    """A ConfigMap's keys as files."""

    name: _Object
    """Name of the ConfigMap. The chart's allowed.configMaps must list it."""

    optional: bool | None = None
    """Start the pod even if it is missing."""


class SecretVolume(Model):
    """A Secret's keys as files."""

    secret_name: _Object
    """Name of the Secret. The chart's allowed.secrets must list it."""

    optional: bool | None = None
    """Start the pod even if it is missing."""


class ClaimVolume(Model):
    """An existing PVC."""

    claim_name: _Object
    """Name of the PVC. The chart's allowed.persistentVolumeClaims must list it."""


class ScratchVolume(Model):
    """An empty directory on the node, which is deleted with the pod."""

    size_limit: Quantity = "64Mi"
    """The pod is evicted if it stores more."""


class Volume(Model):
    """A volume, and where containers mount it."""

    model_config = ConfigDict(
        json_schema_extra=rules(
            (
                _one_of("configMap", "secret", "persistentVolumeClaim", "emptyDir"),
                (
                    "a volume needs one of configMap, secret, persistentVolumeClaim and emptyDir;"
                    " other types, such as hostPath and projected, are not allowed"
                ),
            ),
            (
                f"self.mountPath.matches('{_MOUNT_PATH}')",
                "mountPath must be a directory below /mnt, such as /mnt/scripts",
            ),
        )
    )

    name: Annotated[str, Field(max_length=57, pattern="^[a-z0-9]([-a-z0-9]*[a-z0-9])?$")]
    """Its name. In the pod, it has the prefix extra-."""

    mount_path: Annotated[str, Field(max_length=200, pattern=_MOUNT_PATH)]
    """A directory below /mnt."""

    read_only: bool = False
    """Mount it read-only."""

    config_map: ConfigMapVolume | None = None
    """A ConfigMap."""

    secret: SecretVolume | None = None
    """A Secret."""

    persistent_volume_claim: ClaimVolume | None = None
    """A PVC. Pods on several nodes mount it, so it must be ReadWriteMany or ReadOnlyMany."""

    empty_dir: ScratchVolume | None = None
    """An empty directory."""


class Pods(Model):
    """Additions to every pod of the zone."""

    model_config = ConfigDict(
        json_schema_extra=rules(
            (
                (
                    "!has(self.dnsPolicy) || self.dnsPolicy != 'None' || has(self.dnsConfig)"
                    " && has(self.dnsConfig.nameservers) && size(self.dnsConfig.nameservers) > 0"
                    " && has(self.dnsConfig.searches) && size(self.dnsConfig.searches) > 0"
                ),
                (
                    "dnsPolicy None needs dnsConfig.nameservers, and the cluster's domain"
                    " (usually cluster.local) in dnsConfig.searches"
                ),
            ),
        )
    )

    labels: _Map = Field(default_factory=dict)
    """Labels. The chart's allowed.podLabels must list them."""

    annotations: _Map = Field(default_factory=dict)
    """Annotations. The chart's allowed.podAnnotations must list them."""

    service_account_annotations: _Map = Field(default_factory=dict)
    """Annotations of the zone's ServiceAccount, such as a cloud's workload identity.
    The chart's allowed.serviceAccountAnnotations must list them."""

    env: Annotated[
        list[Variable], Field(max_length=ENTRIES_MAX, json_schema_extra=map_list("name"))
    ] = Field(default_factory=list)
    """Environment variables. Those that configure the servers or load code are refused."""

    volumes: Annotated[
        list[Volume], Field(max_length=ENTRIES_MAX, json_schema_extra=map_list("name"))
    ] = Field(default_factory=list)
    """Volumes, which every container mounts."""

    host_aliases: Annotated[
        list[HostAlias], Field(max_length=1024, json_schema_extra=map_list("ip"))
    ] = Field(default_factory=list)
    """Additions to /etc/hosts, such as hypervisors that no DNS knows."""

    dns_config: DnsConfig | None = None
    """Additions to /etc/resolv.conf."""

    dns_policy: Literal["ClusterFirst", "None"] | None = None
    """None: use only dnsConfig, whose name servers must also resolve the cluster's names. Absent:
    ClusterFirst."""

    run_as_user: Annotated[int, Field(ge=1, le=_ID_MAX)] | None = None
    """User ID, and the group that owns the volumes (fsGroup). Absent: 10001, or none with the
    chart's value platformAssignsUsers."""

    run_as_group: Annotated[int, Field(ge=0, le=_ID_MAX)] | None = None
    """Group ID. Absent: the user ID."""
