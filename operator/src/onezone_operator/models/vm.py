"""OneVM. Its CRD and its part of the fixtures' reference page are generated from these classes."""

from typing import Annotated, Any, Literal, cast

from pydantic import Field

from onezone_operator.models.base import ATOMIC, Model, Name, Text
from onezone_operator.models.fixture import (
    Attributes,
    Fixture,
    FixtureStatus,
    Reference,
    References,
    RequiredLoginSpec,
)

INTERFACES_MAX = 16
FORWARDS_MAX = 64

_Count = Annotated[int, Field(ge=1, le=2**31 - 1)]
_Ipv4 = Annotated[str, Field(max_length=15, pattern=r"^((0|[1-9][0-9]*)\.){3}(0|[1-9][0-9]*)$")]
_Port = Annotated[int, Field(ge=1, le=65535)]
_Token = Annotated[str, Field(max_length=64)]


class Interface(Model):
    """A NIC."""

    name: Reference
    """Its network."""

    ip: _Ipv4 | None = None
    """Its IPv4 address; the zone chooses one when absent."""


class Forward(Model):
    """Leads from ports of a gateway's public address, or from a whole address, to the VM."""

    # A factory keeps the default out of the CRD, so that the stored list equals the applied one.
    protocol: Literal["TCP", "UDP", "ALL"] = Field(default_factory=lambda: cast("Any", "TCP"))
    """TCP when absent. ALL leases a whole public address, and has no ports."""

    port: _Port | None = None
    """The public port, or the first of a range."""

    last_port: _Port | None = None
    """The last public port of a range."""

    target_port: _Port | None = None
    """The VM's port, or the first one; the same as port when absent."""

    public_ip: Annotated[_Ipv4 | None, Field(alias="publicIP")] = None
    """For ALL, the address to lease; the zone chooses one when absent."""

    network: Reference | None = None
    """The network of the VM's NIC; the first one with a gateway to the outside when absent."""


class VMSpec(RequiredLoginSpec):
    """The VM as it should be. What is absent comes from its template."""

    template: Reference
    """The VM template from which it is created. Later edits of the template do not change it."""

    running: bool = True
    """Whether it runs. A guest that powers itself off is started again."""

    cpu: Annotated[float, Field(ge=0.01, le=1_000_000)] | None = None
    """Its share of a host's CPUs."""

    vcpus: _Count | None = None
    """Number of CPUs that the guest sees."""

    memory_mb: Annotated[_Count | None, Field(alias="memoryMB")] = None
    """Its memory."""

    disk_mb: Annotated[_Count | None, Field(alias="diskMB")] = None
    """Size of its first disk, which can only grow."""

    networks: (
        Annotated[list[Interface], Field(max_length=INTERFACES_MAX, json_schema_extra=ATOMIC)]
        | None
    ) = None
    """All its NICs."""

    security_groups: References | None = None
    """All security groups of each NIC, instead of those of its network."""

    forwards: (
        Annotated[list[Forward], Field(max_length=FORWARDS_MAX, json_schema_extra=ATOMIC)] | None
    ) = None
    """All forwards to it. The login must be allowed to manage the gateway."""

    context: Attributes = Field(default_factory=dict)
    """Items that are added to the template's CONTEXT. A value can be
    {secretKeyRef: {name, key}}."""

    allow_restart: _Token | None = None
    """Set it to status.restart.token to allow that one restart."""

    when_terminated: Literal["Report", "Recreate"] = "Report"
    """What happens if the VM is terminated in the zone. Recreate starts with new disks."""


class Restart(Model):
    """A restart that a change of the spec needs."""

    change: Text
    """The fields that cannot change while the guest runs, with their old and new values."""
    token: _Token = ""
    """The value for spec.allowRestart. Each restart has a new one. Empty once it is used."""
    error: Text = ""
    """Why the zone refused this change during the last restart."""


class VMStatus(FixtureStatus):
    """Observed state of the VM."""

    host: Name | None = None
    """The host that it is on."""
    addresses: Annotated[list[Name], Field(json_schema_extra=ATOMIC)] | None = None
    """The IP addresses of its NICs."""
    forwards: Annotated[list[Name], Field(json_schema_extra=ATOMIC)] | None = None
    """The public side of each forward, such as 192.0.2.7:8080/TCP, if spec.forwards is set."""
    restart: Restart | None = None
    """Present while a change waits for a restart."""
    terminated_id: Annotated[int | None, Field(alias="terminatedID")] = None
    """The ID of the terminated VM that this one replaces."""


class OneVM(Fixture[VMSpec]):
    """A virtual machine of a zone, which is managed with a user's login."""

    status: VMStatus = Field(default_factory=VMStatus)
