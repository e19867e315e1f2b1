"""The API's certificate: its Secret, its names, and cert-manager's Certificate for it."""

import ipaddress
from collections.abc import Collection

from onezone_operator import naming
from onezone_operator.models.observed import Manifest
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.tls import Protocols
from onezone_operator.resources.metadata import build_labels, build_metadata, with_digest

_CLUSTER_DOMAIN = "cluster.local"


def api_secret_name(zone: OneZone) -> str:
    """Return the name of the Secret with the API's certificate: the user's, or else the default."""
    reference = zone.spec.tls.secret_ref
    return reference.name if reference is not None else naming.tls_secret_name(zone.name)


def read_protocols(spec: Manifest) -> Protocols | None:
    """Return the protocols that a pod's ``spec`` was built for; None if it runs no ``oned``."""
    containers = spec.get("containers", ())
    server = next((it for it in containers if it.get("name") == naming.CONTAINER), None)
    if server is None:
        return None
    if all(mount["mountPath"] != naming.TLS_DIRECTORY for mount in server.get("volumeMounts", ())):
        return "HTTP"
    variables = {variable["name"]: variable.get("value", "") for variable in server.get("env", ())}
    return "HTTPS" if variables.get("ONED_SERVER_ENDPOINT", "").startswith("https:") else "Both"


def is_named(host: str, names: Collection[str]) -> bool:
    """Whether a certificate with these names is valid for a DNS name."""
    return host in names or f"*.{host.partition('.')[2]}" in names


def api_hosts(zone: OneZone, service: Manifest | None = None) -> tuple[str, ...]:
    """DNS names and addresses that clients may reach the zone at.

    Servers are covered by a wildcard, so that a zone can grow without a new certificate.

    Args:
        zone: the zone.
        service: the leader's Service as it is, with the address of its load balancer.
    """
    spec = zone.spec
    namespace = zone.namespace
    hosts = []
    for name_of in (naming.leader_service_name, naming.any_service_name, naming.console_name):
        name = name_of(zone.name)
        hosts += [name, f"{name}.{namespace}", f"{name}.{namespace}.svc"]
        hosts.append(f"{name}.{namespace}.svc.{_CLUSTER_DOMAIN}")
    servers = f"*.{naming.servers_service_name(zone.name)}.{namespace}.svc"
    hosts += [servers, f"{servers}.{_CLUSTER_DOMAIN}", *spec.tls.dns_names, *spec.tls.ip_addresses]
    if spec.tls.is_own:
        hosts += ["localhost", "127.0.0.1"]  # for kubectl port-forward
    pinned = spec.endpoint.metallb.address if spec.endpoint.metallb is not None else None
    addresses = f"{spec.endpoint.load_balancer_ip or ''},{pinned or ''}".split(",")
    hosts += [address for address in addresses if is_address(address.strip())]
    for ingress in (service or {}).get("status", {}).get("loadBalancer", {}).get("ingress") or []:
        hosts += [ingress[key] for key in ("ip", "hostname") if ingress.get(key)]
    return tuple(dict.fromkeys(_normal(host.strip()) for host in hosts))


def build_certificate(zone: OneZone, hosts: tuple[str, ...]) -> Manifest:
    """Build the cert-manager Certificate. Its Secret has the same form as the operator's own."""
    issuer = zone.spec.tls.issuer_ref
    assert issuer is not None
    name = naming.tls_secret_name(zone.name)
    manifest = {
        "apiVersion": naming.CERTIFICATE_API_VERSION,
        "kind": naming.CERTIFICATE_KIND,
        "metadata": build_metadata(zone, name),
        "spec": {
            "secretName": name,
            "secretTemplate": {
                "labels": build_labels(zone),
                "annotations": dict(naming.KEPT_ANNOTATIONS),
            },
            "dnsNames": [host for host in hosts if not is_address(host)],
            "ipAddresses": [host for host in hosts if is_address(host)],
            "issuerRef": {"name": issuer.name, "kind": issuer.kind, "group": "cert-manager.io"},
            "privateKey": {"algorithm": "ECDSA", "size": 256, "rotationPolicy": "Always"},
            "usages": ["digital signature", "server auth"],
        },
    }
    return with_digest(manifest)


def is_address(host: str) -> bool:
    """Return True if ``host`` is an IPv4 or IPv6 address."""
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True


def _normal(host: str) -> str:
    """Return an IP address in its canonical form, or a DNS name in lower case."""
    return str(ipaddress.ip_address(host)) if is_address(host) else host.lower()
