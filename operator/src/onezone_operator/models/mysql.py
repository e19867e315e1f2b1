"""The copy in MySQL: a part of a OneZone's spec."""

from typing import Annotated

from pydantic import Field

from onezone_operator.models.base import Model, SecretReference

PASSWORD_KEY = "password"  # noqa: S105 - the name of a key


class MySqlCopy(Model):
    """A MySQL or MariaDB server, in which each server keeps a copy of the zone's tables."""

    host: Annotated[str, Field(max_length=253, pattern=r"^[A-Za-z0-9:][A-Za-z0-9.:-]*$")]
    """DNS name or IP address. The chart's allowed.databases must list host:port."""

    port: Annotated[int, Field(ge=1, le=65535)] = 3306
    """TCP port, which spec.networkPolicy lets the servers reach at any address."""

    user: Annotated[str, Field(max_length=128, pattern=r"^[A-Za-z0-9_][A-Za-z0-9_.@-]*$")] = (
        "oneadmin"
    )
    """User with all privileges on the schemas."""

    password_secret_ref: SecretReference
    """Secret with the key password, which allowed.secrets must list. Its content may change
    without a restart."""

    ca_secret_ref: SecretReference | None = None
    """Secret with the key ca.crt, likewise. MySQL must have TLS and a certificate for host, from
    this CA or else from a public one."""

    insecure: bool = False
    """Accept any certificate, or clear text, unless caSecretRef is set. The network can then read
    the zone's tables."""

    schema_prefix: Annotated[str, Field(max_length=24, pattern=r"^[a-z][a-z0-9_]*$")] = "one"
    """Each server creates the schema <schemaPrefix>_<namespace>_<pod>. Clusters that share a MySQL
    server need different prefixes."""
