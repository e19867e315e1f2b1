"""The Service and the Ingress of the web console, and what lets the Ingress verify the servers."""

import base64
from typing import Any

from onezone_operator import naming
from onezone_operator.models.console import ConsoleIngress, IngressTrust
from onezone_operator.models.observed import Manifest
from onezone_operator.models.onezone import OneZone
from onezone_operator.resources.metadata import build_metadata, with_digest
from onezone_operator.resources.services import build_console_service

INGRESS = "Ingress"

_NGINX = "nginx.ingress.kubernetes.io/"

_ONLY_HTTPS = {
    f"{_NGINX}force-ssl-redirect": "true",
    "traefik.ingress.kubernetes.io/router.tls": "true",
    "kubernetes.io/ingress.allow-http": "false",
}
"""An Ingress has no field for this, so each controller has its annotation."""

_OF_SERVICE = "traefik.ingress.kubernetes.io/service."
"""Traefik reads these annotations from the Service."""


def build_console(
    zone: OneZone, trust: IngressTrust, *, ready_only: bool = False
) -> tuple[Manifest, ...]:
    """Build the console's Service and any Ingress, or nothing if the console is disabled.

    What an Ingress refers to comes first. With ``ready_only``, the Service leaves out pods that are
    not ready.
    """
    console = zone.spec.console
    if not console.enabled:
        return ()
    service = build_console_service(zone, ready_only=ready_only)
    if console.ingress is None:
        return (with_digest(service),)
    annotations = _ONLY_HTTPS | _verification(zone) | console.ingress.annotations
    if copied := {key: value for key, value in annotations.items() if key.startswith(_OF_SERVICE)}:
        service["metadata"].setdefault("annotations", {}).update(copied)
    ingress = _ingress(zone, console.ingress, annotations)
    return tuple(map(with_digest, (*_trust_objects(zone, trust), service, ingress)))


def console_url(zone: OneZone) -> str:
    """Return the console's URL: at the Ingress if there is one, else inside the cluster."""
    if (ingress := zone.spec.console.ingress) is not None:
        origin = f"https://{ingress.host}"
    else:
        host = f"{naming.console_name(zone.name)}.{zone.namespace}.svc"
        origin = f"{zone.api.scheme}://{host}:{naming.API_PORT}"
    return f"{origin}{naming.CONSOLE_PATH}/"


def _server_name(zone: OneZone) -> str:
    """Return a name that every server's certificate has."""
    return f"{naming.leader_service_name(zone.name)}.{zone.namespace}.svc"


def _verification(zone: OneZone) -> dict[str, str]:
    """Return the annotations with which ingress-nginx and Traefik verify the servers."""
    if not zone.api.is_https:
        return {}
    name = naming.console_trust_name(zone.name)
    return {
        # ingress-nginx reads neither the name of a Service's port nor its appProtocol.
        f"{_NGINX}backend-protocol": "HTTPS",
        f"{_NGINX}proxy-ssl-secret": f"{zone.namespace}/{name}",
        f"{_NGINX}proxy-ssl-verify": "on",
        f"{_NGINX}proxy-ssl-name": _server_name(zone),
        f"{_NGINX}proxy-ssl-server-name": "on",
        f"{_NGINX}proxy-ssl-protocols": "TLSv1.2 TLSv1.3",
        f"{_OF_SERVICE}serverstransport": f"{zone.namespace}-{name}@kubernetescrd",
    }


def _trust_objects(zone: OneZone, trust: IngressTrust) -> list[Manifest]:
    """Build a Secret with only the CAs' certificates, and Traefik's object that refers to it."""
    name = naming.console_trust_name(zone.name)
    secret = {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": build_metadata(zone, name),
        "data": {naming.AUTHORITY_KEY: base64.b64encode(trust.authorities).decode()},
    }
    transport = {
        "apiVersion": naming.TRANSPORT_API_VERSION,
        "kind": naming.TRANSPORT_KIND,
        "metadata": build_metadata(zone, name),
        "spec": {"serverName": _server_name(zone), "rootCAsSecrets": [name]},
    }
    return [*([secret] if trust.authorities else []), *([transport] if trust.has_traefik else [])]


def _ingress(zone: OneZone, ingress: ConsoleIngress, annotations: dict[str, str]) -> Manifest:
    """Build the Ingress that routes the console's path to its Service."""
    name = naming.console_name(zone.name)
    backend = {"service": {"name": name, "port": {"number": naming.API_PORT}}}
    path = {"path": naming.CONSOLE_PATH, "pathType": "Prefix", "backend": backend}
    spec: dict[str, Any] = {"rules": [{"host": ingress.host, "http": {"paths": [path]}}]}
    if ingress.class_name is not None:
        spec["ingressClassName"] = ingress.class_name
    secret = {"secretName": ingress.tls_secret_ref.name} if ingress.tls_secret_ref else {}
    spec["tls"] = [{"hosts": [ingress.host], **secret}]
    return {
        "apiVersion": "networking.k8s.io/v1",
        "kind": INGRESS,
        "metadata": build_metadata(zone, name, annotations=annotations),
        "spec": spec,
    }
