"""Federation: a part of a OneZone's spec and status."""

from typing import Annotated

from pydantic import Field

from onezone_operator import naming
from onezone_operator.models.backups import NameReference
from onezone_operator.models.base import ATOMIC, Model

_Port = Annotated[int, Field(ge=1, le=65535)]
_ADDRESS = r"^([A-Za-z0-9][-A-Za-z0-9.]*|\[[0-9A-Fa-f:.]+\]):[0-9]{1,5}$"


class Federation(Model):
    """Opens the port on which zones share users, groups, ACL rules, VDCs and marketplaces."""

    address: Annotated[str, Field(max_length=255, pattern=_ADDRESS)] | None = None
    """host:port at which other zones reach port 2638 of the zone's Service. Absent: the Service's
    name, which works only within the cluster. A change restarts the servers one by one."""

    node_port: _Port | None = None
    """A fixed node port, unless spec.endpoint.type is ClusterIP."""

    token_secret_ref: NameReference | None = None
    """Join as a slave, with the Secret's key token from 'onezone federation invite'. The chart's
    allowed.secrets must list it. oneadmin must have the same password as in the master. A zone
    that has left or was expelled joins again when the Secret gets a new token. A standby joins
    nothing: it has its primary's place."""

    keep_accounts: bool = False
    """When the zone joins, move the users and groups that only it has into the federation.
    Without this, such a join is refused, and status.plan lists them."""

    ports: Annotated[list[_Port], Field(min_length=1, max_length=8, json_schema_extra=ATOMIC)] = (
        Field(default=[naming.FEDERATION_PORT])
    )
    """The other zones' TCP ports, which spec.networkPolicy lets the servers reach at any
    address."""


class FederationStatus(Model):
    """The zone's place in its federation."""

    zone_id: Annotated[int, Field(alias="zoneID")]
    """The zone's ID."""
    role: str
    """master or slave."""
    lag: int = 0
    """The master's changes that a slave knows it lacks, rounded up to a power of two; 0 below
    64."""
    silence_seconds: int = 0
    """Time since a slave last heard from its master, rounded likewise."""
    recovering: bool | None = None
    """True while a restored master changes no shared object, because it asks its slaves first."""
    waiting: str | None = None
    """Why such a master does not go on by itself. The condition FederationReady has the command."""
    out: bool | None = None
    """True if the other zones no longer accept this one."""
