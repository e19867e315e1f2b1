"""How a zone's pods resolve names: parts of spec.pods."""

from typing import Annotated

from pydantic import Field

from onezone_operator.models.base import ATOMIC, Model, map_list

_LABEL = "[a-z0-9]([-a-z0-9]*[a-z0-9])?"
_Host = Annotated[str, Field(max_length=253, pattern=rf"^{_LABEL}(\.{_LABEL})*$")]
_Domain = Annotated[str, Field(max_length=253, pattern=rf"^{_LABEL}(\.{_LABEL})*\.?$")]
_Address = Annotated[str, Field(max_length=45, pattern="^[0-9A-Fa-f:.]+$")]
_Word = Annotated[str, Field(max_length=32, pattern="^[-a-z0-9]+$")]
"""It has no white space, so it cannot add a line to resolv.conf."""


class HostAlias(Model):
    """A line of /etc/hosts."""

    ip: _Address
    """The IP address."""

    hostnames: Annotated[list[_Host], Field(min_length=1, max_length=8, json_schema_extra=ATOMIC)]
    """Its names. The chart's allowed.hostAliases must list each as name=address."""


class DnsOption(Model):
    """An option of the resolver."""

    name: _Word
    """Its name, such as ndots."""

    value: _Word | None = None
    """Its value."""


class DnsConfig(Model):
    """Additions to /etc/resolv.conf."""

    nameservers: Annotated[list[_Address], Field(max_length=3, json_schema_extra=ATOMIC)] = Field(
        default_factory=list
    )
    """Addresses of name servers. The chart's allowed.nameservers must list them. Unless dnsPolicy
    is None, they are asked only if the cluster's DNS does not answer."""

    searches: Annotated[list[_Domain], Field(max_length=8, json_schema_extra=ATOMIC)] = Field(
        default_factory=list
    )
    """Domains that complete short names. The chart's allowed.searchDomains must list them."""

    options: Annotated[
        list[DnsOption], Field(max_length=16, json_schema_extra=map_list("name"))
    ] = Field(default_factory=list)
    """Options of the resolver."""
