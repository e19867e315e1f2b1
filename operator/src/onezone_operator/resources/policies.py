"""Builds the NetworkPolicies for a zone's servers, backup Jobs and companions.

The policies allow only what is needed. They are additive, so users can allow more with their own.
"""

from collections.abc import Mapping, Sequence
from typing import Any
from urllib.parse import urlsplit

from onezone_operator import naming
from onezone_operator.models.backups import BackupStorage
from onezone_operator.models.networkpolicy import LabelSelector, NetworkPeer
from onezone_operator.models.observed import Manifest
from onezone_operator.models.onezone import OneZone
from onezone_operator.resources.companions import COMPANIONS
from onezone_operator.resources.metadata import build_metadata

POLICY = "NetworkPolicy"

# 5353 is where some clusters' DNS pods listen behind port 53 of their Service, and policies see
# the pod's port.
_DNS_PORTS = (53, 5353)
_KUBERNETES_PORTS = (443, 6443)
"""The API server's ports. No selector can match it: it runs on nodes, or outside the cluster."""
_SSH_PORT = 22
_DEFAULT_PORTS = {"http": 80, "https": 443}
_NAMESPACE_LABEL = "kubernetes.io/metadata.name"

_OPERATOR_LABELS = {
    "app.kubernetes.io/name": naming.OPERATOR,
    "app.kubernetes.io/component": "operator",
}
"""The labels that the chart gives the operator's pods."""


def policy_names(zone: str) -> tuple[str, str]:
    """Return the names of the NetworkPolicies for the servers and for backup Jobs."""
    return naming.servers_policy_name(zone), naming.backups_policy_name(zone)


def build_policies(
    zone: OneZone,
    *,
    backup_storages: Sequence[BackupStorage] = (),
    restore_storage: BackupStorage | None = None,
    is_rebuilt: bool = False,
) -> tuple[Manifest, ...]:
    """Build the policies for the servers and for backup Jobs, or none if they are disabled.

    Args:
        zone: the zone.
        backup_storages: where backups of the zone are stored, or are to be.
        restore_storage: what a server reads before it starts.
        is_rebuilt: the zone was restored or recovered, or is about to be.
    """
    if not zone.spec.network_policy.enabled:
        return ()
    servers_name, backups_name = policy_names(zone.name)
    restored_from = () if restore_storage is None else (restore_storage,)
    servers = {
        "podSelector": {"matchLabels": naming.selector_labels(zone.name)},
        "policyTypes": ["Ingress", "Egress"],
        "ingress": _into_servers(zone),
        "egress": [
            _dns(),
            # Followers forward calls to the leader.
            _rule((naming.PEER_PORT, naming.API_PORT), to=[_servers(zone)]),
            # The leader's hook writes the route.
            _rule(_KUBERNETES_PORTS),
            # Hosts are registered in the zone: the operator does not know their addresses.
            _rule((_SSH_PORT,)),
            *_to_stores(restored_from),
            # A copy asks its original's servers, and again when it is activated. Only the backup
            # knows their addresses.
            *([_rule((naming.API_PORT,))] if is_rebuilt or restore_storage else []),
            *_to_stores([it.storage for it in (zone.spec.archive, zone.spec.standby) if it]),
            *_to_import(zone),
            *_from_hooks(zone),
            *_to_marketplaces(zone),
            *_to_provider(zone),
            *_to_receivers(zone),
            *([_rule((mysql.port,))] if (mysql := zone.spec.database.mysql) else []),
            *([_rule(tuple(zone.spec.ldap.ports))] if zone.spec.ldap else []),
            # Only the zone's database knows the other zones' addresses.
            *([_rule(tuple(zone.spec.federation.ports))] if zone.spec.federation else []),
        ],
    }
    backups = {
        "podSelector": {"matchLabels": _backup_labels(zone)},
        "policyTypes": ["Ingress", "Egress"],
        "egress": [
            _dns(),
            _rule((naming.API_PORT,), to=[_servers(zone)]),
            *_to_stores(backup_storages),
            *([_rule(_KUBERNETES_PORTS)] if zone.is_unsealing else []),
            *([_rule((_url_port(proxy),))] if (proxy := zone.spec.outbound.proxy) else []),
            *_to_import(zone),
        ],
    }
    return (
        _policy(zone, servers_name, servers),
        _policy(zone, backups_name, backups),
    )


def build_companion_rules(
    zone: OneZone,
    name: str,
    *,
    port: int,
    visitors: Sequence[NetworkPeer],
    callers: Sequence[str],
    called: Mapping[str, int],
    outside_ports: tuple[int, ...],
) -> dict[str, Any]:
    """Build the spec of a companion's NetworkPolicy.

    If ``networkPolicy.clientsFrom`` is empty, any source may connect. Otherwise only those clients,
    ``visitors`` and ``callers`` may.

    Args:
        zone: the zone.
        name: the companion's name.
        port: the port on which it listens.
        visitors: further peers that may connect.
        callers: the names of the companions that call it.
        called: the port of each companion that it calls, by name.
        outside_ports: the ports to which it may connect at any address.
    """
    clients = [_peer(each) for each in zone.spec.network_policy.clients_from]
    if clients:
        clients += [*map(_peer, visitors), *(_companion(zone, each) for each in callers)]
    return {
        **_companion(zone, name),
        "policyTypes": ["Ingress", "Egress"],
        "ingress": [_rule((port,), origin=clients)],
        "egress": [
            _dns(),
            _rule((naming.API_PORT, naming.EVENTS_PORT), to=[_servers(zone)]),
            *(_rule((number,), to=[_companion(zone, each)]) for each, number in called.items()),
            *([_rule(outside_ports)] if outside_ports else []),
        ],
    }


def find_operator_namespace(live: Manifest | None) -> str | None:
    """Return the operator's namespace as the servers' NetworkPolicy ``live`` names it, or None.

    The kubectl plugin needs this, since it cannot see the operator's settings.
    """
    for rule in ((live or {}).get("spec") or {}).get("ingress") or []:
        for peer in rule.get("from") or []:
            if (peer.get("podSelector") or {}).get("matchLabels") == _OPERATOR_LABELS:
                labels = (peer.get("namespaceSelector") or {}).get("matchLabels") or {}
                return labels.get(_NAMESPACE_LABEL)
    return None


def _into_servers(zone: OneZone) -> list[dict[str, Any]]:
    """Build the ingress rules. The kubelet's probes need none: the pod's node is always allowed."""
    policy = zone.spec.network_policy
    operator = _operator(zone)
    clients = [_peer(each) for each in policy.clients_from]
    companions = [_companion(zone, it.name) for it in COMPANIONS if it.spec(zone) is not None]
    if clients:
        backups = {"podSelector": {"matchLabels": _backup_labels(zone)}}
        clients = [_servers(zone), backups, operator, *companions, *clients]
        clients += [_peer(each) for each in policy.console_from if zone.spec.console.enabled]
    subscribers = [_peer(each) for each in policy.events_from if zone.spec.events.enabled]
    subscribers += companions
    guests = [_peer(each) for each in policy.one_gate_from]
    zones = [_peer(each) for each in policy.federation_from]
    watchers = [operator, *(_peer(each) for each in policy.metrics_from)]
    return [
        _rule((naming.PEER_PORT,), origin=[_servers(zone)]),
        _rule((naming.API_PORT,), origin=clients),
        _rule((naming.ADMIN_PORT,), origin=watchers),
        *([_rule((naming.EVENTS_PORT,), origin=subscribers)] if subscribers else []),
        *([_rule((naming.ONEGATE_PORT,), origin=guests)] if zone.spec.one_gate else []),
        *([_rule((naming.FEDERATION_PORT,), origin=zones)] if zone.spec.federation else []),
    ]


def _to_import(zone: OneZone) -> list[dict[str, Any]]:
    """Return the egress rule to a pending import's MySQL or S3 source, or [] if none is needed."""
    if (source := zone.pending_import) is None:
        return []
    if source.mysql is not None:
        return [_rule((source.mysql.port,))]
    return _to_stores([source.storage] if source.storage else [])


def _to_marketplaces(zone: OneZone) -> list[dict[str, Any]]:
    """Return the egress rule for the ports and the proxy in ``spec.outbound``, or []."""
    outbound = zone.spec.outbound
    ports = {*outbound.ports, *([_url_port(outbound.proxy)] if outbound.proxy else [])}
    return [_rule(tuple(sorted(ports)))] if ports else []


def _to_provider(zone: OneZone) -> list[dict[str, Any]]:
    """Return the egress rule for the OpenID Connect provider's ports, or [] without one."""
    oidc = zone.spec.oidc
    return [_rule(tuple(sorted({_url_port(oidc.issuer), *oidc.ports})))] if oidc else []


def _to_receivers(zone: OneZone) -> list[dict[str, Any]]:
    """Return the egress rule for the ports in ``spec.notifications``, or []."""
    ports = tuple(zone.spec.notifications.ports) if zone.spec.notifications else ()
    return [_rule(ports)] if ports else []


def _from_hooks(zone: OneZone) -> list[dict[str, Any]]:
    """Return the egress rule for ``hookPorts``, or [] without such ports or hook scripts."""
    ports = tuple(zone.spec.network_policy.hook_ports)
    return [_rule(ports)] if ports and zone.spec.hooks.config_map_ref else []


def _policy(zone: OneZone, name: str, spec: dict[str, Any]) -> Manifest:
    """Build a NetworkPolicy of the zone with this name and spec."""
    return {
        "apiVersion": "networking.k8s.io/v1",
        "kind": POLICY,
        "metadata": build_metadata(zone, name),
        "spec": spec,
    }


def _servers(zone: OneZone) -> dict[str, Any]:
    """Return the policy peer that selects the zone's server pods."""
    return {"podSelector": {"matchLabels": naming.selector_labels(zone.name)}}


def _companion(zone: OneZone, name: str) -> dict[str, Any]:
    """Return the policy peer that selects a companion's pods."""
    return {"podSelector": {"matchLabels": naming.companion_labels(zone.name, name)}}


def _backup_labels(zone: OneZone) -> dict[str, str]:
    """Return the labels that select the pods of the zone's backup, import and check Jobs."""
    return {naming.BACKUP_ZONE_LABEL: zone.name}


def _operator(zone: OneZone) -> dict[str, Any]:
    """Return the peer that selects the operator's pods, in any namespace if its own is unknown."""
    namespace = zone.spec.network_policy.operator_namespace
    labels = {"matchLabels": {_NAMESPACE_LABEL: namespace}} if namespace else {}
    return {"namespaceSelector": labels, "podSelector": {"matchLabels": dict(_OPERATOR_LABELS)}}


def _dns() -> dict[str, Any]:
    """Return the egress rule that allows DNS over UDP and TCP, to any address."""
    ports = [
        {"port": port, "protocol": protocol} for port in _DNS_PORTS for protocol in ("UDP", "TCP")
    ]
    return {"ports": ports}


def _to_stores(storages: Sequence[BackupStorage]) -> list[dict[str, Any]]:
    """Return the egress rule for the storages' S3 and token services, or [] if all are PVCs.

    It names only ports, because the addresses are unknown.
    """
    stores = [storage.s3 for storage in storages if storage.s3 is not None]
    urls = [
        url for store in stores for url in (store.endpoint, store.token_service or store.endpoint)
    ]
    ports = {_url_port(url or "https://") for url in urls}
    return [_rule(tuple(sorted(ports)))] if ports else []


def _url_port(text: str) -> int:
    """Return a URL's port, or its scheme's default if the port is missing or invalid."""
    url = urlsplit(text)
    try:
        port = url.port
    except ValueError:  # The Job cannot use this URL either, and reports that.
        port = None
    return port or _DEFAULT_PORTS[url.scheme]


def _rule(
    ports: tuple[int, ...],
    *,
    origin: list[dict[str, Any]] | None = None,
    to: list[dict[str, Any]] | None = None,
) -> dict[str, Any]:
    """Build a rule for TCP ports. Without peers, it allows any address."""
    rule: dict[str, Any] = {"ports": [{"port": port, "protocol": "TCP"} for port in ports]}
    if origin:
        rule["from"] = origin
    if to:
        rule["to"] = to
    return rule


def _peer(peer: NetworkPeer) -> dict[str, Any]:
    """Convert a peer from the zone's spec to its form in a NetworkPolicy."""
    if peer.ip_block is not None:
        block: dict[str, Any] = {"cidr": peer.ip_block.cidr}
        if peer.ip_block.except_:
            block["except"] = list(peer.ip_block.except_)
        return {"ipBlock": block}
    selectors = {
        "podSelector": peer.pod_selector,
        "namespaceSelector": peer.namespace_selector,
    }
    return {name: _selector(each) for name, each in selectors.items() if each is not None}


def _selector(selector: LabelSelector) -> dict[str, Any]:
    """Build a selector without empty fields, which the API server would drop."""
    labels = {"matchLabels": dict(selector.match_labels)}
    conditions = [
        {
            "key": expression.key,
            "operator": expression.operator,
            **({"values": list(expression.values)} if expression.values else {}),
        }
        for expression in selector.match_expressions
    ]
    fields = {**labels, "matchExpressions": conditions}
    return {name: value for name, value in fields.items() if value}
