"""LDAP logins: a part of a OneZone's spec."""

from typing import Annotated

from pydantic import Field

from onezone_operator.models.backups import NameReference
from onezone_operator.models.base import Model


class Ldap(Model):
    """The directory that verifies passwords and assigns groups."""

    secret_ref: NameReference
    """A Secret with the key ldap_auth.conf and any CA files that it names. The chart's
    allowed.secrets must list it. Changes apply without a restart. The directory must have TLS
    that these or the public CAs verify, unless the file says ":encryption: false"."""

    create_users: bool = True
    """Create a user at the first login. DEFAULT_AUTH in spec.config overrides this."""

    ports: Annotated[
        list[Annotated[int, Field(ge=1, le=65535)]],
        Field(min_length=1, max_length=8, json_schema_extra={"x-kubernetes-list-type": "atomic"}),
    ] = Field(default=[389, 636])
    """The directory's TCP ports, which spec.networkPolicy lets the servers reach at any address."""
