"""Single sign-on: a part of a OneZone's spec."""

from typing import Annotated

from pydantic import Field

from onezone_operator.models.base import ATOMIC, Model, SecretReference

_ISSUER = r"^https://([A-Za-z0-9.-]+|\[[0-9a-fA-F:]+\])(:[1-9][0-9]{0,4})?(/[A-Za-z0-9._~%/-]*)?$"
_Text = Annotated[str, Field(min_length=1, max_length=256, pattern=r'^[^"\\\x00-\x1f]+$')]
_TextOrEmpty = Annotated[str, Field(max_length=256, pattern=r'^[^"\\\x00-\x1f]*$')]
_REQUIREMENT = (
    r'^[A-Za-z0-9_][^="\\\x00-\x1f]*=[^"\\\x00-\x1f]*[^|"\\\x00-\x20\x85\xa0][^"\\\x00-\x1f]*$'
)
"""A name, and values that are not blank: a server would refuse to start with those."""

_Port = Annotated[int, Field(ge=1, le=65535)]


class Oidc(Model):
    """The OpenID Connect provider of the console's users. A change restarts the servers one by one.

    spec.outbound has the proxy and the CAs for it.
    """

    issuer: Annotated[str, Field(max_length=512, pattern=_ISSUER)]
    """The provider's URL, exactly as in its tokens. allowed.oidcIssuers must list it."""

    client_id: _Text = "onezone"
    """The name that the provider has for the console."""

    secret_ref: SecretReference | None = None
    """Secret with the key clientSecret, which allowed.secrets must list. Its content may change
    without a restart. Absent: the client is public."""

    scopes: _Text | None = None
    """Asked for in addition to openid, separated by blanks; "profile email" when absent."""

    user_claim: _Text | None = None
    """The claim with the name of a new user; preferred_username when absent."""

    groups_claim: _TextOrEmpty | None = None
    """The claim with the values that OIDC_GROUP names in groups' templates; groups when absent.
    Empty: users' groups are managed in the zone."""

    required_claim: Annotated[str, Field(max_length=1024, pattern=_REQUIREMENT)] | None = None
    """Admits only users whose claim has a value, such as hd=example.org. A vertical bar separates
    alternative values."""

    default_group: _Text | None = None
    """The group for users without such a value; never oneadmin. Absent: they are refused."""

    label: _Text | None = None
    """Follows "Log in with" on the login page."""

    ports: Annotated[list[_Port], Field(max_length=8, json_schema_extra=ATOMIC)] = Field(
        default_factory=list
    )
    """TCP ports that spec.networkPolicy lets the servers reach at any address, in addition to the
    issuer's. For a provider in the cluster, give the port of its pods."""
