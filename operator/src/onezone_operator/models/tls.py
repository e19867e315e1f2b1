"""HTTPS for clients: a part of a OneZone's spec."""

from typing import Annotated, Literal

from pydantic import ConfigDict, Field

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
    """How the API is served and called now. It follows spec.tls in stages."""

    protocols: Protocols
    """What the API's port takes in pods of the current template."""

    scheme: Scheme
    """The scheme of the operator's calls, of backups, the console, FireEdge and OneFlow."""

    secret_ref: SecretReference | None = None
    """spec.tls.secretRef, for as long as the template needs it."""

    @property
    def is_https(self) -> bool:
        """Whether clients use HTTPS."""
        return self.scheme == "https"

    @property
    def server_scheme(self) -> Scheme:
        """The URL scheme of each server's registered endpoint: "https" only once HTTP is off."""
        return "https" if self.protocols == "HTTPS" else "http"

    def at(self, protocols: Protocols, scheme: Scheme) -> TlsStatus:
        """Return a new status with these protocols, keeping ``secret_ref`` unless they are HTTP.

        ``scheme`` is used only with "Both". A single protocol determines the scheme itself.
        """
        if protocols == "HTTP":
            return TlsStatus(protocols=protocols, scheme="http")
        scheme = "https" if protocols == "HTTPS" else scheme
        return TlsStatus(protocols=protocols, scheme=scheme, secret_ref=self.secret_ref)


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

    enabled: bool = False
    """Serve the API over HTTPS. A change restarts the servers one by one, twice: first they take
    both protocols, then only the new one."""

    allow_http: bool = False
    """With enabled: keep taking HTTP on the same port, while clients move."""

    hsts_max_age_seconds: Annotated[int, Field(ge=0, le=2**31 - 1)] | None = None
    """With enabled: send Strict-Transport-Security, so that browsers refuse plain HTTP to the host
    name for this long. A change restarts the servers one by one."""

    secret_ref: SecretReference | None = None
    """Secret with tls.crt, tls.key and ca.crt that you create and renew. Absent, and without
    issuerRef: the zone's own CA issues the certificate."""

    issuer_ref: IssuerReference | None = None
    """cert-manager's issuer of the certificate."""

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

    @property
    def scheme(self) -> str:
        """The scheme that the spec asks for. ``OneZone.api`` has the one to use now."""
        return self.target.scheme

    @property
    def target(self) -> TlsStatus:
        """The value that status.tls has once this spec is fully applied."""
        if not self.enabled:
            return TlsStatus(protocols="HTTP", scheme="http")
        protocols: Protocols = "Both" if self.allow_http else "HTTPS"
        return TlsStatus(protocols=protocols, scheme="https", secret_ref=self.secret_ref)

    @property
    def is_own(self) -> bool:
        """Whether the zone's own CA issues the API's certificate."""
        return self.enabled and self.secret_ref is None and self.issuer_ref is None
