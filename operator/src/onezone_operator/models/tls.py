"""HTTPS for clients: a part of a OneZone's spec."""

import ipaddress
from typing import Annotated, Literal

from pydantic import ConfigDict, Field, field_validator

from onezone_operator.models.base import (
    ATOMIC,
    HostName,
    Model,
    SecretReference,
    rules,
)


class IssuerReference(Model):
    """An issuer of cert-manager."""

    name: Annotated[str, Field(min_length=1, max_length=253)]
    """Name of the issuer."""

    kind: Literal["Issuer", "ClusterIssuer"] = "Issuer"
    """Issuer, in the OneZone's namespace, or ClusterIssuer."""


Protocols = Literal["HTTP", "Both", "HTTPS"]
Scheme = Literal["http", "https"]


class TlsStatus(Model):
    """How the API is served and called now. Only a zone of 0.7 has a stage before HTTPS."""

    protocols: Protocols = "HTTPS"
    """What the API's port takes from other pods."""

    scheme: Scheme = "https"
    """The scheme of the operator's calls, of backups, the console, FireEdge and OneFlow."""

    holds_level: bool | None = None
    """The operator holds the zone's level, until its clients use HTTPS."""

    keeps_template: bool | None = None
    """Plain HTTP has ended by itself, so the pods keep the template for both protocols until their
    image changes."""

    @property
    def is_https(self) -> bool:
        """Whether clients use HTTPS."""
        return self.scheme == "https"

    @property
    def server_scheme(self) -> Scheme:
        """The URL scheme of each server's registered endpoint."""
        return "https" if self.protocols == "HTTPS" and not self.keeps_template else "http"


class Tls(Model):
    """HTTPS for clients. Servers always use TLS among each other."""

    model_config = ConfigDict(
        json_schema_extra=rules(
            (
                "!has(self.secretRef) || !has(self.issuerRef)",
                "give the certificate's source once: tls.secretRef or tls.issuerRef",
            ),
        )
    )

    enabled: bool | None = None
    """Has no effect: every zone serves HTTPS."""

    allow_http: bool | None = None
    """Has no effect: see proxies."""

    proxies: Annotated[
        list[Annotated[str, Field(max_length=49, pattern="^[0-9a-fA-F.:]+(/[0-9]{1,3})?$")]],
        Field(max_length=64, json_schema_extra=ATOMIC),
    ] = Field(default_factory=list)
    """Addresses or prefixes of proxies that end TLS, and may call the servers by plain HTTP. A
    change restarts the servers one by one."""

    hsts_max_age_seconds: Annotated[int, Field(ge=0, le=2**31 - 1)] | None = None
    """Send Strict-Transport-Security, so that browsers refuse plain HTTP to the host name for this
    long. A change restarts the servers one by one."""

    secret_ref: SecretReference | None = None
    """Secret with tls.crt, tls.key and ca.crt that you create and renew. Absent, and without
    issuerRef: the zone's own CA issues the certificate."""

    issuer_ref: IssuerReference | None = None
    """cert-manager's issuer of the certificate."""

    public_secret_ref: SecretReference | None = None
    """Secret with tls.crt and tls.key of an additional certificate, such as one from Let's Encrypt.
    Servers present it for its DNS names, and take up each renewal without a restart."""

    dns_names: Annotated[list[HostName], Field(max_length=32, json_schema_extra=ATOMIC)] = Field(
        default_factory=list
    )
    """DNS names in clients' URLs, in addition to those of the Services and servers."""

    ip_addresses: Annotated[
        list[Annotated[str, Field(max_length=45, pattern="^[0-9a-fA-F.:]+$")]],
        Field(max_length=16, json_schema_extra=ATOMIC),
    ] = Field(default_factory=list)
    """IP addresses in clients' URLs, in addition to those of endpoint and of the load balancer."""

    authority_overlap_seconds: Annotated[int, Field(ge=0, le=2_592_000)] = 3600
    """When the zone's own CA is rotated: seconds for clients to trust the new CA, before servers
    use its certificates."""

    @field_validator("proxies")
    @classmethod
    def _check_proxies(cls, proxies: list[str]) -> list[str]:
        """Refuse what would keep a server from starting."""
        for proxy in proxies:
            ipaddress.ip_network(proxy, strict=False)
        return proxies

    @property
    def is_own(self) -> bool:
        """Whether the zone's own CA issues the API's certificate."""
        return self.secret_ref is None and self.issuer_ref is None
