"""Builds a zone's Services, the leader's EndpointSlice, and the servers' access to it."""

from typing import Any

from onezone_operator import naming
from onezone_operator.models.observed import Manifest
from onezone_operator.models.onezone import OneZone
from onezone_operator.resources.metadata import build_metadata

_METALLB = "metallb.io"
_OTHER_FAMILY = {"IPv4": "IPv6", "IPv6": "IPv4"}


def build_leader_service(zone: OneZone) -> Manifest:
    """Build the leader Service. It has no selector, because the leader writes its slice."""
    endpoint = zone.spec.endpoint
    annotations = dict(endpoint.annotations)
    spec: dict[str, Any] = {"type": endpoint.type, **_leader_families(zone)}
    port: dict[str, Any] = _port("api", naming.API_PORT, target=naming.API_PORT)
    onegate = _onegate(zone, targetPort=naming.ONEGATE_PORT)
    federation = _federation(zone, targetPort=naming.FEDERATION_PORT)
    if endpoint.metallb is not None:
        if endpoint.metallb.address:
            annotations[f"{_METALLB}/loadBalancerIPs"] = endpoint.metallb.address
        if endpoint.metallb.pool:
            annotations[f"{_METALLB}/address-pool"] = endpoint.metallb.pool
    if endpoint.load_balancer_ip:
        spec["loadBalancerIP"] = endpoint.load_balancer_ip
    if endpoint.load_balancer_class:
        spec["loadBalancerClass"] = endpoint.load_balancer_class
    if endpoint.load_balancer_source_ranges:
        spec["loadBalancerSourceRanges"] = list(endpoint.load_balancer_source_ranges)
    if endpoint.type != "ClusterIP":
        default = "Local" if endpoint.metallb is not None else "Cluster"
        spec["externalTrafficPolicy"] = endpoint.external_traffic_policy or default
        if endpoint.node_port:
            port["nodePort"] = endpoint.node_port
        if zone.spec.one_gate and zone.spec.one_gate.node_port:
            onegate[0]["nodePort"] = zone.spec.one_gate.node_port
        if zone.spec.federation and zone.spec.federation.node_port:
            federation[0]["nodePort"] = zone.spec.federation.node_port
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": build_metadata(
            zone, naming.leader_service_name(zone.name), annotations=annotations
        ),
        "spec": {
            **spec,
            "ports": [
                port,
                *_leader_events(zone, targetPort=naming.EVENTS_PORT),
                *onegate,
                *federation,
            ],
        },
    }


def _leader_families(zone: OneZone) -> dict[str, Any]:
    """Return the leader Service's IP families and their policy.

    The policy is always stated, because Kubernetes keeps the previous one if it is left out.
    """
    endpoint = zone.spec.endpoint
    policy = endpoint.family_policy
    families = endpoint.ip_families or build_family(zone).get("ipFamilies")
    if policy == "PreferDualStack" and families == [zone.address_type]:
        families = None  # Only Kubernetes knows whether there is a second one.
    elif families and policy != "SingleStack":
        families = [families[0], _OTHER_FAMILY[families[0]]]
    return {"ipFamilyPolicy": policy, **({"ipFamilies": list(families)} if families else {})}


def build_any_service(zone: OneZone) -> Manifest:
    """Build the Service of all ready servers, which serve reads and forward writes."""
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": build_metadata(zone, naming.any_service_name(zone.name)),
        "spec": {
            "type": "ClusterIP",
            **build_family(zone),
            "selector": naming.selector_labels(zone.name),
            "ports": [
                _port("api", naming.API_PORT),
                *_events(zone),
                *_onegate(zone, targetPort=naming.ONEGATE_PORT),
            ],
        },
    }


def build_servers_service(zone: OneZone) -> Manifest:
    """Build the headless Service that gives servers their DNS names.

    It publishes unready pods too: servers must find each other to become ready.
    """
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": build_metadata(zone, naming.servers_service_name(zone.name)),
        "spec": {
            "type": "ClusterIP",
            **build_family(zone),
            "clusterIP": "None",
            "publishNotReadyAddresses": True,
            "selector": naming.selector_labels(zone.name),
            "ports": [
                _port("api", naming.API_PORT),
                _port("peer", naming.PEER_PORT),
                _port("admin", naming.ADMIN_PORT),
                *_events(zone),
            ],
        },
    }


def build_console_service(zone: OneZone, *, ready_only: bool) -> Manifest:
    """Build the web console's Service. It includes unready servers unless ``ready_only``.

    The console is needed most when no server is ready.
    """
    scheme = zone.api.scheme
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": build_metadata(zone, naming.console_name(zone.name)),
        "spec": {
            "type": "ClusterIP",
            **build_family(zone),
            "publishNotReadyAddresses": not ready_only,
            "selector": naming.selector_labels(zone.name),
            # Ingress controllers take the protocol from the port's name or its appProtocol.
            "ports": [{**_port(scheme, naming.API_PORT, target="api"), "appProtocol": scheme}],
        },
    }


def build_leader_slice(zone: OneZone) -> Manifest:
    """Build the leader's EndpointSlice without endpoints.

    The elected leader writes those itself.
    """
    metadata = build_metadata(zone, naming.leader_slice_name(zone.name))
    metadata["labels"] = {
        **metadata["labels"],
        naming.SERVICE_NAME_LABEL: naming.leader_service_name(zone.name),
        # Any name but the slice controller's, which would delete a slice that it did not create.
        naming.SLICE_MANAGED_BY_LABEL: naming.OPERATOR,
    }
    return {
        "apiVersion": "discovery.k8s.io/v1",
        "kind": "EndpointSlice",
        "metadata": metadata,
        "addressType": zone.address_type,
        "ports": [
            {"name": "api", "port": naming.API_PORT, "protocol": "TCP"},
            *_leader_events(zone),
            *_onegate(zone),
            *_federation(zone),
        ],
    }


def second_slice_name(zone: OneZone) -> str:
    """Return the name of the leader's EndpointSlice for a dual-stack zone's second IP family.

    The servers derive the same name when they write to that slice.
    """
    return f"{naming.leader_slice_name(zone.name)}-{_OTHER_FAMILY[zone.address_type].lower()}"


def slice_names(zone: OneZone) -> list[str]:
    """Return the names of the leader's EndpointSlices: one for each IP family."""
    second = [second_slice_name(zone)] if zone.has_second_family else []
    return [naming.leader_slice_name(zone.name), *second]


def build_second_slice(zone: OneZone) -> Manifest:
    """Build the leader's EndpointSlice of the second IP family, without its endpoints."""
    manifest = build_leader_slice(zone)
    manifest["metadata"]["name"] = second_slice_name(zone)
    return manifest | {"addressType": _OTHER_FAMILY[zone.address_type]}


def service_account_name(zone: OneZone) -> str:
    """Return the name of the servers' ServiceAccount, which some of the zone's Jobs use too."""
    return zone.name


def build_access(zone: OneZone) -> tuple[Manifest, Manifest, Manifest]:
    """Build the ServiceAccount, Role and RoleBinding for writing the leader's EndpointSlices.

    While a new zone is restored from an encrypted backup, the Role may also patch the Secret into
    which a Job writes the backup's spec and Secrets.
    """
    bundle = {
        "apiGroups": [""],
        "resources": ["secrets"],
        "resourceNames": [naming.bundle_secret_name(zone.name)],
        "verbs": ["patch"],
    }
    name = service_account_name(zone)
    account = {
        "apiVersion": "v1",
        "kind": "ServiceAccount",
        "metadata": build_metadata(
            zone, name, annotations=zone.spec.pods.service_account_annotations
        ),
        "automountServiceAccountToken": False,
    }
    role = {
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "Role",
        "metadata": build_metadata(zone, name),
        "rules": [
            {
                "apiGroups": ["discovery.k8s.io"],
                "resources": ["endpointslices"],
                "resourceNames": slice_names(zone),
                "verbs": ["get", "patch", "update"],
            },
            *([bundle] if zone.is_unsealing else []),
        ],
    }
    binding = {
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "RoleBinding",
        "metadata": build_metadata(zone, name),
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": name},
        "subjects": [{"kind": "ServiceAccount", "name": name, "namespace": zone.namespace}],
    }
    return account, role, binding


def _events(zone: OneZone) -> list[dict[str, Any]]:
    """Return the Service port for events, or [] if the zone publishes none."""
    return [_port("events", naming.EVENTS_PORT)] if zone.spec.has_events else []


def _leader_events(zone: OneZone, **fields: int) -> list[dict[str, Any]]:
    """Return the leader's port for events with ``fields`` added, or [] if it has none.

    FireEdge expects events at the zone's endpoint. They must not leave the cluster, so only a
    ClusterIP Service has the port.
    """
    if not zone.spec.has_events or zone.spec.endpoint.type != "ClusterIP":
        return []
    return [{"name": "events", "port": naming.EVENTS_PORT, "protocol": "TCP", **fields}]


def _onegate(zone: OneZone, **fields: int) -> list[dict[str, Any]]:
    """Return OneGate's port with ``fields`` added, or [] without ``spec.oneGate``."""
    port = {"name": "onegate", "port": naming.ONEGATE_PORT, "protocol": "TCP", **fields}
    return [port] if zone.spec.one_gate else []


def _federation(zone: OneZone, **fields: int) -> list[dict[str, Any]]:
    """Return the federation's port with ``fields`` added, or [] without ``spec.federation``."""
    port = {"name": "federation", "port": naming.FEDERATION_PORT, "protocol": "TCP", **fields}
    return [port] if zone.spec.federation else []


def build_family(zone: OneZone) -> dict[str, Any]:
    """Return a Service's ``ipFamilies`` field for an IPv6 zone, or {} for IPv4.

    On a dual-stack cluster, Services may default to IPv4.
    """
    return {"ipFamilies": ["IPv6"]} if zone.address_type == "IPv6" else {}


def _port(name: str, number: int, *, target: int | str | None = None) -> dict[str, Any]:
    """Build a Service's TCP port. Its target defaults to the container port of the same name."""
    return {
        "name": name,
        "port": number,
        "protocol": "TCP",
        "targetPort": name if target is None else target,
    }
