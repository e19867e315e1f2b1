"""The Service and the Ingress of the web console."""

from typing import Any

from onezone_operator import naming
from onezone_operator.models.console import ConsoleIngress
from onezone_operator.models.observed import Manifest
from onezone_operator.models.onezone import OneZone
from onezone_operator.resources.metadata import build_metadata, with_digest
from onezone_operator.resources.services import build_console_service

INGRESS = "Ingress"

_HTTPS_BACKEND = {"nginx.ingress.kubernetes.io/backend-protocol": "HTTPS"}
"""ingress-nginx reads neither the name of a Service's port nor its appProtocol."""

_OF_SERVICE = "traefik.ingress.kubernetes.io/service."
"""Traefik reads these annotations from the Service. One says how to verify the servers."""


def build_console(zone: OneZone, *, ready_only: bool = False) -> tuple[Manifest, ...]:
    """Build the console's Service and any Ingress, or nothing if the console is disabled.

    With ``ready_only``, the Service leaves out pods that are not ready.
    """
    console = zone.spec.console
    if not console.enabled:
        return ()
    ingress = () if console.ingress is None else (_ingress(zone, console.ingress),)
    service = build_console_service(zone, ready_only=ready_only)
    annotations = console.ingress.annotations if console.ingress is not None else {}
    if copied := {key: value for key, value in annotations.items() if key.startswith(_OF_SERVICE)}:
        service["metadata"].setdefault("annotations", {}).update(copied)
    return tuple(map(with_digest, (service, *ingress)))


def console_url(zone: OneZone) -> str:
    """Return the console's URL: at the Ingress if there is one, else inside the cluster."""
    if (ingress := zone.spec.console.ingress) is not None:
        origin = f"{'https' if ingress.tls_secret_ref else 'http'}://{ingress.host}"
    else:
        host = f"{naming.console_name(zone.name)}.{zone.namespace}.svc"
        origin = f"{zone.api.scheme}://{host}:{naming.API_PORT}"
    return f"{origin}{naming.CONSOLE_PATH}/"


def _ingress(zone: OneZone, ingress: ConsoleIngress) -> Manifest:
    """Build the Ingress that routes the console's path to its Service."""
    name = naming.console_name(zone.name)
    backend = {"service": {"name": name, "port": {"number": naming.API_PORT}}}
    path = {"path": naming.CONSOLE_PATH, "pathType": "Prefix", "backend": backend}
    spec: dict[str, Any] = {"rules": [{"host": ingress.host, "http": {"paths": [path]}}]}
    if ingress.class_name is not None:
        spec["ingressClassName"] = ingress.class_name
    if ingress.tls_secret_ref is not None:
        spec["tls"] = [{"hosts": [ingress.host], "secretName": ingress.tls_secret_ref.name}]
    annotations = (_HTTPS_BACKEND if zone.api.is_https else {}) | ingress.annotations
    return {
        "apiVersion": "networking.k8s.io/v1",
        "kind": INGRESS,
        "metadata": build_metadata(zone, name, annotations=annotations),
        "spec": spec,
    }
