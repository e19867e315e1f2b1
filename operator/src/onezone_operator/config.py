"""Settings of the operator, from the environment (``ONEZONE_…``)."""

from typing import Annotated, Literal

from pydantic import BaseModel, ConfigDict, Field, field_validator, model_validator
from pydantic.alias_generators import to_camel
from pydantic_settings import BaseSettings, NoDecode, SettingsConfigDict

from onezone_operator import naming

Patterns = tuple[str, ...]


class Allowed(BaseModel):
    """What OneZones, OneZoneBackups and OneZoneTasks may refer to; each entry may contain ``*``.

    The operator has more rights than the users who create these objects. Without this allowlist it
    would mount any Secret, run any image and request any address on their behalf. The chart's value
    ``allowed`` has the same fields and defaults.
    """

    model_config = ConfigDict(
        alias_generator=to_camel,
        populate_by_name=True,
        use_attribute_docstrings=True,
        frozen=True,
        extra="forbid",
    )

    images: Patterns = ()
    """Images of FireEdge, OneFlow and servers. Servers may always run any version of the default
    image."""

    secrets: Patterns = ("onezone-*",)
    """Secrets of the same namespace, for certificates, passwords, S3 keys and pulling images."""

    config_maps: Patterns = ("onezone-*",)
    """ConfigMaps of the same namespace, for spec.pods and for hook scripts, which run in the
    servers' pods."""

    persistent_volume_claims: Patterns = ("onezone-*",)
    """PVCs of the same namespace for backups, a database to import, or spec.pods."""

    buckets: Patterns = ()
    """S3 buckets that store backups, as URL of the store, slash, name of the bucket. Amazon's store
    is https://s3.amazonaws.com. A backup holds all password hashes of its zone."""

    databases: Patterns = ()
    """MySQL servers that zones may copy their tables to or import from, as host:port."""

    proxies: Patterns = ()
    """URLs of HTTP proxies. A proxy sees what the servers send to S3 and to marketplaces."""
    oidc_issuers: Patterns = ()
    """URLs of OpenID Connect providers. They get the client's Secret, and say who users are."""

    issuers: Patterns = ()
    """Issuers of cert-manager, as Issuer/name or ClusterIssuer/name."""

    certificate_names: Patterns = ()
    """DNS names and IP addresses in certificates of these issuers, in addition to those of the
    zone's own Services.
    """

    addresses: Patterns = ()
    """Addresses and MetalLB pools that a zone asks for by name. One that the cluster chooses needs
    no entry."""

    service_annotations: Patterns = ()
    """Annotations of the leader Service, as key=value: load balancers and DNS controllers obey
    them."""

    ingress_hosts: Patterns = ()
    """DNS names at which an Ingress may expose a zone's console."""

    ingress_classes: Patterns = ()
    """IngressClasses that a zone asks for by name. The cluster's default needs no entry."""

    ingress_annotations: Patterns = ()
    """Annotations of the console's Ingress, as key=value: ingress controllers obey them."""

    priority_classes: Patterns = ()
    """PriorityClasses of servers."""

    taints: Patterns = ()
    """Keys of taints that servers may tolerate; * includes a toleration of every taint."""

    node_labels: Patterns = ("*",)
    """Keys of node labels in nodeSelector, affinity and topologySpreadConstraints."""

    affinity_namespaces: Patterns = ()
    """Other namespaces in pod affinity: anti-affinity also keeps their pods away from a node."""

    load_balancer_classes: Patterns = ()
    """Classes of load balancers that a zone asks for by name. The default needs no entry."""

    host_aliases: Patterns = ()
    """Entries of the pods' /etc/hosts, as name=address. They can redirect any allowed name."""

    nameservers: Patterns = ()
    """Addresses of name servers in spec.pods.dnsConfig. They can redirect any allowed name."""

    search_domains: Patterns = ()
    """Search domains in spec.pods.dnsConfig. Their owners can redirect any allowed name."""

    labels: Patterns = ()
    """Labels of all a zone's objects and pods, as key=value. Other controllers select by them."""

    pod_labels: Patterns = ()
    """Labels of pods, as key=value: Services, NetworkPolicies and webhooks select by them."""

    pod_annotations: Patterns = ()
    """Annotations of pods, as key=value: webhooks and network plugins obey them."""

    service_account_annotations: Patterns = ()
    """Annotations of a zone's ServiceAccount, as key=value: they can grant a cloud's identity."""

    environment: Patterns = ()
    """Names of environment variables."""

    roles: Patterns = ()
    """IAM roles for S3, as namespace of the zone, slash, ARN."""

    token_services: Patterns = ("https://sts.amazonaws.com",)
    """URLs of the token services (STS) that receive a ServiceAccount's token. The default stands
    for Amazon's in every region."""

    token_audiences: Patterns = ("sts.amazonaws.com",)
    """Audiences of these tokens. With the API server's, a token is a login to Kubernetes."""

    config: Patterns = ()
    """Attributes in spec.config that could run a program or expose files, by name."""

    hosts: Patterns = ()
    """Names and addresses of OneHosts, of their fence devices, and of the hosts in a
    OneDatastore's BRIDGE_LIST. Zones log in to them."""

    image_sources: Patterns = ()
    """URLs, and paths on a datastore's host, that a OneImage may be copied from."""

    attributes: Patterns = ()
    """Attributes of fixtures that only administrators of a zone can set, as kind/NAME=word or
    kind/VECTOR/ITEM=word. Each word of a value needs an entry."""

    adoptions: Patterns = ()
    """Existing objects of a zone that a fixture may adopt, as kind/name."""

    administrators: Patterns = ()
    """Users that a OneUser may put into the group oneadmin, and OneGroups' admins as group/user."""

    @classmethod
    def everything(cls) -> Allowed:
        """Return an allowlist that permits everything, as if all users were administrators."""
        return cls(**dict.fromkeys(cls.model_fields, ("*",)))


class Settings(BaseSettings):
    """Settings of the operator's Deployment. Settings of a zone are in its OneZone."""

    model_config = SettingsConfigDict(
        env_prefix="ONEZONE_", extra="forbid", frozen=True, use_attribute_docstrings=True
    )

    oned_image: str = "localhost/onezone/oned:0.8.0"
    """Image for zones that do not specify one."""

    namespaces: Annotated[tuple[str, ...], NoDecode] = ()
    """Namespaces to manage, separated by commas. Empty: all of them, which needs a ClusterRole."""

    tenant_namespaces: Annotated[tuple[str, ...], NoDecode] = ()
    """Namespaces of tenants, separated by commas. Fixtures with a login are managed there too, and
    may name any Secret of their namespace."""

    allowed: Allowed = Allowed()
    """What a OneZone, a OneZoneBackup or a OneZoneTask may name, as JSON."""

    platform_assigns_users: bool = False
    """Leave the user and group IDs of pods to the cluster's admission, as OpenShift requires."""

    read_nodes: bool = True
    """Read Nodes and PersistentVolumes, to place servers. This needs a ClusterRole."""

    pod_ip: str = ""
    """Primary address of the operator's own pod. The chart sets it."""

    address_type: Literal["IPv4", "IPv6"] = "IPv4"
    """Family of the pods' primary addresses, on which servers and operator listen. It follows
    ``ONEZONE_POD_IP`` unless it is set."""

    steady_seconds: Annotated[float, Field(ge=1, le=60)] = 5.0
    """Seconds between polls of an idle zone, and between reconciliations during a long wait.

    The servers' state and users' Secrets are not watched, so this is the longest delay before the
    operator notices a change in them.
    """

    progress_seconds: Annotated[float, Field(ge=0.1, le=10)] = 1.0
    """Seconds between two reconciliations while a step waits for something."""

    backoff_max_seconds: Annotated[float, Field(ge=1, le=300)] = 15.0
    """Longest time between two reconciliations after errors, in seconds."""

    request_seconds: Annotated[float, Field(ge=1, le=60)] = 10.0
    """Timeout of one request to the API server, in seconds."""

    status_seconds: Annotated[float, Field(ge=0.2, le=10)] = 2.0
    """Timeout of one request for a server's /status, in seconds."""

    zone_seconds: Annotated[float, Field(ge=1, le=60)] = 10.0
    """Timeout of one XML-RPC call, in seconds; one that transfers leadership takes an election."""

    concurrent_passes: Annotated[int, Field(ge=1, le=256)] = 16
    """Zones that are reconciled at the same time."""

    lease_namespace: str = ""
    """Namespace of the Lease that decides which replica is active: the operator's own. Empty: no
    Lease is used, and no second operator may run."""

    lease_name: Annotated[str, Field(min_length=1, max_length=253)] = naming.OPERATOR
    """Name of the Lease."""

    probe_port: Annotated[int, Field(ge=1, le=65535)] = 8080
    """``/healthz`` and ``/readyz`` of the operator."""

    metrics_port: Annotated[int, Field(ge=0, le=65535)] = 8081
    """``/metrics`` of the operator; 0 turns it off."""

    log_level: Literal["DEBUG", "INFO", "WARNING", "ERROR"] = "INFO"
    """Lowest level that is logged."""

    def manages(self, namespace: str) -> bool:
        """Whether the operator manages the OneZones of a namespace."""
        return not self.namespaces or namespace in self.namespaces

    @model_validator(mode="after")
    def _keep_tenants_apart(self) -> Settings:
        """Raise ``ValueError`` if ``namespaces`` and ``tenant_namespaces`` overlap."""
        if both := sorted(set(self.namespaces) & set(self.tenant_namespaces)):
            raise ValueError(f"{both[0]} is in both namespaces and tenant_namespaces")
        return self

    @model_validator(mode="before")
    @classmethod
    def _detect_address_type(cls, values: dict[str, object]) -> dict[str, object]:
        """Return the raw settings, with IPv6 as default ``address_type`` if ``pod_ip`` is IPv6."""
        return {"address_type": "IPv6", **values} if ":" in str(values.get("pod_ip")) else values

    @field_validator("namespaces", "tenant_namespaces", mode="before")
    @classmethod
    def _split(cls, value: object) -> object:
        """Split a comma-separated string into a tuple. Return other values unchanged."""
        if isinstance(value, str):
            return tuple(part.strip() for part in value.split(",") if part.strip())
        return value
