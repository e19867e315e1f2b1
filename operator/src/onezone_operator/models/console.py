"""The web console: a part of a OneZone's spec, and its address in the status."""

from dataclasses import dataclass
from typing import Annotated

from pydantic import ConfigDict, Field

from onezone_operator.models.base import Model, SecretReference, StringMap, rules

_LABEL = "[a-z0-9]([-a-z0-9]*[a-z0-9])?"
_DnsName = Annotated[str, Field(max_length=253, pattern=rf"^{_LABEL}(\.{_LABEL})*$")]


class ConsoleIngress(Model):
    """An Ingress for the path /console. It does not expose the XML-RPC endpoint."""

    host: _DnsName
    """DNS name in the browser's URL. The chart's allowed.ingressHosts must list it."""

    class_name: _DnsName | None = None
    """IngressClass, which allowed.ingressClasses must list; the cluster's default when absent."""

    tls_secret_ref: SecretReference | None = None
    """Secret with the certificate for host, which allowed.secrets must list. Absent: the ingress
    controller's default certificate. The console is never served over HTTP."""

    annotations: Annotated[StringMap, Field(max_length=32)] = Field(default_factory=dict)
    """Annotations of the Ingress. allowed.ingressAnnotations must list each. Traefik's service.*
    annotations are also set on the console's Service."""


class Console(Model):
    """The web console, which every server serves at /console/ on the API's port."""

    model_config = ConfigDict(
        json_schema_extra=rules(
            ("self.enabled || !has(self.ingress)", "console.ingress needs console.enabled")
        )
    )

    enabled: bool = True
    """Serve the console, and create the Service <zone>-console. A change restarts the servers one
    by one."""

    ingress: ConsoleIngress | None = None
    """Expose the console outside the cluster."""


class ConsoleStatus(Model):
    """Where the web console is."""

    url: str | None = None
    """Its address at the Ingress, or else inside the cluster."""
    ingress: str | None = None
    """Name of the Ingress, from before it is created until it is deleted."""


@dataclass(frozen=True, slots=True)
class IngressTrust:
    """What the operator has observed about how an ingress controller can verify the servers.

    Attributes:
        authorities: the PEM certificates of the API's CAs; empty while there are none.
        has_traefik: whether Traefik's kind ServersTransport is installed.
    """

    authorities: bytes = b""
    has_traefik: bool = False
