"""How the servers reach marketplaces: a part of a OneZone's spec."""

from typing import Annotated

from pydantic import Field

from onezone_operator.models.base import ATOMIC, Model, SecretReference

_Port = Annotated[int, Field(ge=1, le=65535)]
_Exception = Annotated[str, Field(max_length=253, pattern=r"^[A-Za-z0-9.:/-]+$")]
_PROXY = r"^https?://([A-Za-z0-9.-]+|\[[0-9a-fA-F:]+\])(:[0-9]{1,5})?/?$"


class Outbound(Model):
    """The HTTP and HTTPS requests of servers and Jobs, to marketplaces and S3. Hosts download
    images themselves.
    """

    ports: Annotated[list[_Port], Field(max_length=32, json_schema_extra=ATOMIC)] = Field(
        default_factory=list
    )
    """TCP ports of marketplaces that spec.networkPolicy lets the servers reach at any address, in
    addition to 443.
    """

    proxy: Annotated[str, Field(max_length=300, pattern=_PROXY)] | None = None
    """URL of an HTTP proxy, without a password. The chart's allowed.proxies must list it."""

    no_proxy: Annotated[list[_Exception], Field(max_length=64, json_schema_extra=ATOMIC)] = Field(
        default_factory=list
    )
    """Hosts and domains that are reached directly, in addition to the cluster's Services."""

    ca_secret_ref: SecretReference | None = None
    """Secret whose key ca.crt holds CAs to trust in addition to the image's.

    allowed.secrets must list it.
    """
