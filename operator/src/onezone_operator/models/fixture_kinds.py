"""The kinds of fixtures. Their CRDs and reference page are generated from these classes."""

from typing import Annotated, Any, Literal, cast

from pydantic import ConfigDict, Field

from onezone_operator.models.base import ATOMIC, Model, SecretReference, map_list
from onezone_operator.models.fixture import (
    AnyFixture,
    Attributes,
    Fixture,
    FixtureSpec,
    FixtureStatus,
    LoginSpec,
    OwnedSpec,
    Reference,
    References,
    immutable,
)
from onezone_operator.models.fixture_access import OneSecurityGroup, OneVDC
from onezone_operator.models.vm import OneVM

FINDINGS_MAX = 256
FINDING_MAX = 4000

_Address = Annotated[str, Field(min_length=1, max_length=45)]
_Limit = Annotated[int, Field(ge=-2)] | None
_CpuLimit = Annotated[float, Field(ge=-2)] | None


class OneCluster(Fixture[FixtureSpec]):
    """A cluster of a zone. Hosts, datastores and networks name the clusters that they are in."""


class HostSpec(FixtureSpec):
    """The host as it should be. Its name is the address at which the zone reaches it."""

    cluster: Reference | None = None
    """Its cluster. A new host is in the default cluster."""

    driver: Literal["kvm", "qemu", "dummy"] | None = None
    """Its IM_MAD and VM_MAD. A new host has kvm."""

    state: Literal["Enabled", "Disabled", "Maintenance", "Offline"] | None = None
    """Disabled: it gets no new VMs. Maintenance: its VMs also move to other hosts.
    Offline: it gets none, and is not monitored.
    """


class Finding(Model):
    """Something that will not work on a host."""

    severity: Literal["ERROR", "WARNING"]
    """With an ERROR, the host runs no VMs."""

    text: Annotated[str, Field(max_length=FINDING_MAX)]
    """What is wrong, and how to fix it."""


class HostStatus(FixtureStatus):
    """Observed state of the host."""

    findings: (
        Annotated[list[Finding], Field(max_length=FINDINGS_MAX, json_schema_extra=ATOMIC)] | None
    ) = None
    """What onehost check has found. The zone checks again after changes that concern the host."""


class OneHost(Fixture[HostSpec]):
    """A hypervisor of a zone."""

    status: HostStatus = Field(default_factory=HostStatus)


class MemberSpec(OwnedSpec):
    """The object as it should be. What is absent is not enforced."""

    clusters: References | None = None
    """All clusters that it is in. A new object is in the default cluster."""


class DatastoreSpec(MemberSpec):
    """The datastore as it should be. Its drivers are the attributes DS_MAD and TM_MAD."""

    model_config = ConfigDict(json_schema_extra=immutable("type"))

    type: Literal["Image", "System", "File", "Backup"] | None = None
    """What it stores. A new datastore stores images."""


class OneDatastore(Fixture[DatastoreSpec]):
    """A datastore of a zone."""


class AddressRange(Model):
    """Consecutive addresses. Type and first addresses identify a range."""

    # A factory keeps the default out of the CRD. If the API server filled it in, the stored list
    # would differ from the applied one for ever.
    type: Literal["IP4", "IP6", "IP6_STATIC", "IP4_6", "IP4_6_STATIC", "ETHER"] = Field(
        default_factory=lambda: cast("Any", "IP4")
    )
    """Which addresses a lease has; IP4 when absent."""

    ip: _Address | None = None
    """The first IPv4 address."""

    ip6: _Address | None = None
    """The first static IPv6 address."""

    mac: Annotated[str, Field(pattern="^[0-9a-fA-F]{2}(:[0-9a-fA-F]{2}){5}$")] | None = None
    """The first MAC address; the zone chooses one when absent."""

    size: Annotated[int, Field(ge=1)]
    """Number of addresses."""

    attributes: Attributes = Field(default_factory=dict)
    """Other items of the range, such as GATEWAY or PREFIX_LENGTH."""


class Gateway(Model):
    """A gateway, which gives the network DHCP and DNS. OneVMs declare their own forwards."""

    public_network: Reference | None = None
    """The network in which it leases an address for NAT and forwards. Absent: no way out."""


class NetworkSpec(MemberSpec):
    """The network as it should be. Its driver is the attribute VN_MAD."""

    address_ranges: (
        Annotated[list[AddressRange], Field(max_length=256, json_schema_extra=ATOMIC)] | None
    ) = None
    """All its address ranges. Any other is removed once it has no leases."""

    security_groups: References | None = None
    """The security groups of its NICs. Unset: default, which lets in SSH, ping and own VMs."""

    gateway: Gateway | None = None
    """Its gateway, which needs OneNetwork/GATEWAY_TO=NETWORK in allowed.attributes."""


class OneNetwork(Fixture[NetworkSpec]):
    """A virtual network of a zone."""


class ImageSpec(LoginSpec):
    """The image as it should be. A checksum of its source is the attribute SHA256."""

    datastore: Reference
    """The datastore that stores it."""

    source: Annotated[str, Field(max_length=4096, pattern="^(/|https?://).+$")] | None = None
    """An HTTP or HTTPS URL, or a path on the datastore's host. Absent: a new image is empty."""

    size_mb: Annotated[Annotated[int, Field(ge=1)] | None, Field(alias="sizeMB")] = None
    """Size of an empty image."""

    format: Literal["raw", "qcow2"] | None = None
    """Format of an empty image."""

    filesystem: Literal["ext2", "ext3", "ext4", "xfs", "swap"] | None = None
    """File system of an empty image."""

    type: Literal["OS", "CDROM", "DATABLOCK", "KERNEL", "RAMDISK", "CONTEXT"] | None = None
    """How VMs use it."""

    persistent: bool | None = None
    """Whether a VM's changes are kept in the image."""


class OneImage(Fixture[ImageSpec]):
    """An image of a zone."""

    FIXED = ("datastore", "source", "sizeMB", "format", "filesystem")


class OneTemplate(Fixture[LoginSpec]):
    """A VM template of a zone. IMAGE in a DISK and NETWORK in a NIC can name a fixture."""


class DatastoreQuota(Model):
    """Limits in one datastore."""

    name: Reference
    """The datastore."""
    images: _Limit = None
    """Number of images."""
    size_mb: Annotated[_Limit, Field(alias="sizeMB")] = None
    """Their total size."""


class NetworkQuota(Model):
    """The limit in one network."""

    name: Reference
    """The network."""
    leases: _Limit = None
    """Number of addresses."""


class ImageQuota(Model):
    """The limit for one image."""

    name: Reference
    """The image."""
    running_vms: Annotated[_Limit, Field(alias="runningVMs")] = None
    """Number of VMs that use it."""


_BY_NAME = Field(max_length=64, json_schema_extra=map_list("name"))


class Quotas(Model):
    """Limits of a group. -1 is the zone's default, and -2 is unlimited."""

    vms: _Limit = None
    """Number of VMs."""
    cpu: _CpuLimit = None
    """CPU of all VMs."""
    memory_mb: Annotated[_Limit, Field(alias="memoryMB")] = None
    """Memory of all VMs."""
    running_vms: Annotated[_Limit, Field(alias="runningVMs")] = None
    """Number of running VMs."""
    running_cpu: Annotated[_CpuLimit, Field(alias="runningCPU")] = None
    """CPU of the running VMs."""
    running_memory_mb: Annotated[_Limit, Field(alias="runningMemoryMB")] = None
    """Memory of the running VMs."""
    system_disk_mb: Annotated[_Limit, Field(alias="systemDiskMB")] = None
    """Size of all disks in system datastores."""
    datastores: Annotated[list[DatastoreQuota], _BY_NAME] = Field(default_factory=list)
    """Limits by datastore."""
    networks: Annotated[list[NetworkQuota], _BY_NAME] = Field(default_factory=list)
    """Limits by network."""
    images: Annotated[list[ImageQuota], _BY_NAME] = Field(default_factory=list)
    """Limits by image."""


Creatable = Literal[
    "VM", "IMAGE", "TEMPLATE", "DOCUMENT", "SECGROUP", "VROUTER", "VMGROUP", "BACKUPJOB"
]


class GroupSpec(FixtureSpec):
    """The group as it should be. Users name the groups that they are in."""

    quotas: Quotas | None = None
    """Limits for all members together. -1 is the zone's default, and -2 is unlimited."""

    may_create: (
        Annotated[
            list[Creatable],
            Field(max_length=8, json_schema_extra={"x-kubernetes-list-type": "set"}),
        ]
        | None
    ) = None
    """What its members may create, as an ACL rule. A new group has no such rule."""

    admins: References | None = None
    """All members who administer its users and their objects."""


class OneGroup(Fixture[GroupSpec]):
    """A group of users of a zone, with its quotas."""


class PasswordReference(SecretReference):
    """A key of a Secret in the resource's namespace."""

    key: Annotated[str, Field(min_length=1, max_length=253)] = "password"
    """The key."""


class ProviderAccount(Model):
    """A person at an OpenID Connect provider."""

    issuer: Annotated[str, Field(max_length=255, pattern=r"^https?://[^#\s]+$")]
    """The provider's URL, exactly as in the OneZone's spec.oidc.issuer."""

    subject: Annotated[str, Field(min_length=1, max_length=255)]
    """The person's claim sub."""


ONE_LOGIN = "Set exactly one of passwordSecretRef, ldap and oidc"
_ONE_LOGIN_RULE = "[has(self.passwordSecretRef), self.ldap, has(self.oidc)].exists_one(it, it)"


class UserSpec(FixtureSpec):
    """The user as it should be. What is absent is not enforced."""

    model_config = ConfigDict(json_schema_extra=immutable(also=[(_ONE_LOGIN_RULE, ONE_LOGIN)]))

    password_secret_ref: PasswordReference | None = None
    """The password. A line break at its end is ignored."""

    ldap: bool = False
    """Instead of a password: the zone's LDAP directory verifies the user of this name."""

    oidc: ProviderAccount | None = None
    """Instead of a password: the person who logs in by single sign-on."""

    group: Reference | None = None
    """The primary group. A new user is in the group users."""

    secondary_groups: References | None = None
    """All other groups of the user."""

    enabled: bool | None = None
    """Whether the user can log in."""


class OneUser(Fixture[UserSpec]):
    """A user of a zone, who logs in with a password, through LDAP or by single sign-on."""


FIXTURES: dict[str, type[AnyFixture]] = {
    model.__name__: model
    for model in (
        OneGroup,
        OneUser,
        OneCluster,
        OneHost,
        OneDatastore,
        OneSecurityGroup,
        OneNetwork,
        OneVDC,
        OneImage,
        OneTemplate,
        OneVM,
    )
}
"""By kind, in the order in which they usually depend on each other."""

LOGIN_KINDS = tuple(kind for kind, model in FIXTURES.items() if model.takes_login())
"""The kinds that a tenant can declare."""
