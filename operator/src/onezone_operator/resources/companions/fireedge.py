"""Describes how FireEdge, OpenNebula's web UI, runs: in several pods, each with its own sessions.

After the first login it ignores its settings: it calls the ENDPOINT in the zone's template, and
subscribes at port 2101 of that host. Its pods resolve that host to the zone's own Service.
"""

import json
import re
from collections.abc import Mapping
from typing import ClassVar
from urllib.parse import urlsplit

from onezone_operator import naming
from onezone_operator.models.companions import FireEdgeSpec
from onezone_operator.models.networkpolicy import NetworkPeer
from onezone_operator.models.onezone import OneZone
from onezone_operator.resources.companions.base import Companion, Json, Link, events_url
from onezone_operator.resources.companions.oneflow import OneFlow
from onezone_operator.resources.tls import is_address

AFFINITY_SECONDS = 86_400
"""The longest that Kubernetes allows. A session lasts three hours."""

_LABEL = "[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?"
_DNS_NAME = re.compile(rf"(?!.{{254}}){_LABEL}(\.{_LABEL})*")
_GUACD = {"host": "localhost", "port": 4822}
_NO_FORECASTS = {"forecast": {"enabled": False}, "forecast_far": {"enabled": False}}
_TRAEFIK = "traefik.ingress.kubernetes.io/service.sticky.cookie"


class FireEdge(Companion):
    """FireEdge as a Deployment. A failover does not restart it, which would log users out."""

    name = "fireedge"
    title = "FireEdge"
    field = "fireEdge"
    kind = "Deployment"
    port = naming.FIREEDGE_PORT
    settings_file = "fireedge-server.conf"
    keys = (naming.SUNSTONE_AUTH_KEY, naming.FIREEDGE_KEY)
    authority_variable = "NODE_EXTRA_CA_CERTS"
    calls = (OneFlow.name,)
    other_files: ClassVar[Mapping[str, str]] = {
        # It serves no page without this folder.
        "/var/lib/one/remotes/etc/im/kvm-probes.d/forecast.conf": json.dumps(
            {"host": _NO_FORECASTS, "virtualmachine": _NO_FORECASTS}
        )
    }

    def spec(self, zone: OneZone) -> FireEdgeSpec | None:
        """Return ``spec.fireEdge``, or None if FireEdge is not enabled."""
        return zone.spec.fire_edge

    def api_url(self, zone: OneZone, link: Link) -> str:  # noqa: ARG002
        """Return the zone's ENDPOINT attribute, which FireEdge calls."""
        return link.zones[link.zone_id][1]

    def find_problem(self, zone: OneZone, link: Link) -> str:
        """Return advice if ENDPOINT lacks a DNS name or the API's scheme, port or path, else ""."""
        own = naming.zone_endpoint(zone.name, zone.namespace, scheme=zone.api.scheme)
        endpoint = self.api_url(zone, link)
        host = _host(endpoint)
        is_name = _DNS_NAME.fullmatch(host) and host != "localhost" and not is_address(host)
        if is_name and endpoint.lower() == own.lower().replace(_host(own), host):
            return ""
        return (
            f"FireEdge calls the zone's ENDPOINT, which needs a DNS name and the API's scheme and"
            f" port. Run: echo 'ENDPOINT = \"{own}\"' | onezone update {link.zone_id} --append"
        )

    def own_settings(self, zone: OneZone, link: Link) -> Json:
        """Return the operator's settings: where to listen, and how to reach the zone and
        OneFlow.
        """
        endpoint = self.api_url(zone, link)
        flow = OneFlow()
        name = link.zones[link.zone_id][0]
        settings = {
            "host": naming.ANY_ADDRESS[zone.address_type],
            "port": self.port,
            "one_xmlrpc": endpoint,
            "subscriber_endpoint": events_url(zone),
            "default_zone": {"id": link.zone_id, "name": name, "endpoint": endpoint},
        }
        if flow.spec(zone) is not None:
            settings["oneflow_server"] = flow.url(zone)
        return settings

    def render(self, settings: Json) -> str:
        """Return fireedge-server.conf with defaults added, as JSON, which is valid YAML."""
        defaults = {"auth": "opennebula", "guacd": _GUACD}
        return json.dumps(defaults | settings, indent=2, ensure_ascii=False) + "\n"

    def workload(self, zone: OneZone) -> Json:
        """Return the Deployment's ``replicas`` field."""
        assert zone.spec.fire_edge is not None
        return {"replicas": zone.spec.fire_edge.replicas}

    def restarts_with(self, link: Link) -> object:
        """Return the zones' IDs and endpoints.

        FireEdge reads them once, so a change restarts it.
        """
        return sorted((oid, endpoint) for oid, (_, endpoint) in link.zones.items())

    def environment(self, zone: OneZone, link: Link) -> dict[str, str]:
        """Return the API's URL and CAs for ``onevm`` and ``onemarketapp``, which FireEdge runs."""
        authorities = {"ONE_CERT_DIR": naming.TLS_DIRECTORY} if zone.api.is_https else {}
        return {"ONE_XMLRPC": self.api_url(zone, link)} | authorities

    def pod(self, zone: OneZone, link: Link) -> Json:
        """Return the pod fields that spread pods over nodes, and resolve ENDPOINT to this zone."""
        selector = {"matchLabels": naming.companion_labels(zone.name, self.name)}
        spread = {
            "maxSkew": 1,
            "topologyKey": "kubernetes.io/hostname",
            "whenUnsatisfiable": "ScheduleAnyway",
            "labelSelector": selector,
        }
        # Also keeps the FireEdge of a restored or imported zone away from the original.
        alias = {"ip": link.address, "hostnames": [_host(self.api_url(zone, link))]}
        return {"hostAliases": [alias], "topologySpreadConstraints": [spread]}

    def service(self) -> tuple[Json, dict[str, str]]:
        """Return the Service's (spec fields, annotations) for sticky sessions."""
        affinity = {
            "sessionAffinity": "ClientIP",
            "sessionAffinityConfig": {"clientIP": {"timeoutSeconds": AFFINITY_SECONDS}},
        }
        # Ingress controllers bypass that. Traefik reads its own option from the Service.
        return affinity, {_TRAEFIK: "true", f"{_TRAEFIK}.httponly": "true"}

    def visitors(self, zone: OneZone) -> list[NetworkPeer]:
        """Return the additional NetworkPolicy peers that may connect: those of ``consoleFrom``."""
        return zone.spec.network_policy.console_from

    def outside_ports(self, zone: OneZone) -> tuple[int, ...]:
        """Return the egress ports for a federation's other zones, and for a configured guacd."""
        assert zone.spec.fire_edge is not None
        # Other zones' API, events and consoles.
        ports = [naming.API_PORT, naming.EVENTS_PORT, self.port] if zone.spec.federation else []
        guacd = zone.spec.fire_edge.settings.get("guacd")
        if isinstance(guacd, dict):
            port = guacd.get("port", _GUACD["port"])
            ports += [port] if type(port) is int and 0 < port < 2**16 else []
        return tuple(ports)


def _host(url: str) -> str:
    """Return a URL's host name, or "" if it has none or is invalid."""
    try:
        return urlsplit(url).hostname or ""
    except ValueError:
        return ""
