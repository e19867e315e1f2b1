"""Base classes and validation rules of fixtures.

``models.fixture_kinds`` has the kinds, and the package ``fixtures`` plans their changes.
"""

from collections.abc import Iterable, Mapping
from typing import Annotated, Any, ClassVar, Generic, Literal, TypeVar

from pydantic import ConfigDict, Field

from onezone_operator import naming
from onezone_operator.models.base import (
    ATOMIC,
    ConfigValue,
    Model,
    Moment,
    NamespaceName,
    SecretReference,
    Text,
    map_list,
    rules,
    unchanged,
)
from onezone_operator.models.request import RequestMetadata, ZoneReference
from onezone_operator.models.status import Condition

ATTRIBUTES_MAX = 256
REVERTED_MAX = 256
PREDECESSORS_MAX = 8
_ADVICE = "delete the resource and create another"

ObjectName = Annotated[str, Field(min_length=1, max_length=128)]
Reference = Annotated[str, Field(min_length=1, max_length=253)]
"""The name of a fixture of the same zone, or else of an object in that zone."""
References = Annotated[
    list[Reference], Field(max_length=64, json_schema_extra={"x-kubernetes-list-type": "set"})
]
Attributes = Annotated[dict[str, ConfigValue], Field(max_length=ATTRIBUTES_MAX)]
_Names = Annotated[list[str], Field(json_schema_extra=ATOMIC)]


def immutable(*names: str, also: Iterable[tuple[str, str]] = ()) -> dict[str, Any]:
    """Return the schema extension that makes zoneRef, name and the fields ``names`` immutable.

    ``also`` has the spec's other CEL rules, each with its error message.
    """
    return rules(*unchanged(_ADVICE, "zoneRef", "name", *names), *also)


def fixed_rules(names: tuple[str, ...]) -> tuple[tuple[str, str], ...]:
    """Return (CEL rule, message) pairs that freeze these spec fields once the object exists.

    The fields may still change while its state is ERROR. The rules read the status, so they belong
    on the resource's root.
    """
    is_open = "!has(oldSelf.status) || !has(oldSelf.status.id)"
    has_failed = "has(oldSelf.status.state) && oldSelf.status.state == 'ERROR'"
    return tuple(
        (f"{is_open} || ({has_failed}) || ({rule})", text)
        for rule, text in unchanged(_ADVICE, *names, within=".spec")
    )


class FixtureSpec(Model):
    """The object as it should be. What is absent is not enforced."""

    model_config = ConfigDict(json_schema_extra=immutable())

    zone_ref: ZoneReference
    """The zone."""

    name: ObjectName | None = None
    """The object's name in the zone; metadata.name when absent."""

    adopt: bool = False
    """Take over an existing object of this name. Without it, such an object is left alone."""

    deletion_policy: Literal["Keep", "Delete"] = "Keep"
    """What happens to the object when this resource is deleted. Delete waits until nothing uses
    the object."""

    prune: bool = False
    """Take back whatever leaves this spec: remove the attribute, or give the field the value of a
    new object. Without it, only rights and keys are taken back, and status.left lists the rest."""

    paused: bool = False
    """The operator updates the status, and neither changes nor deletes the object."""

    attributes: Attributes = Field(default_factory=dict)
    """Attributes of the object's template, by name: a value, a map for a vector, a list for a
    repeated attribute, or [] for one that must be absent. Any value can be
    {secretKeyRef: {name, key}}."""


class OwnedSpec(FixtureSpec):
    """The object as it should be. What is absent is not enforced."""

    owner: Reference | None = None
    """The user who owns it. A new object belongs to oneadmin."""

    group: Reference | None = None
    """Its group. A new object belongs to the group oneadmin."""

    permissions: Annotated[str, Field(pattern="^[0-7]{3}$", max_length=3)] | None = None
    """Three octal digits in quotes, for owner, group and others: use is 4, manage 2, admin 1."""


class ZoneLocation(ZoneReference):
    """A OneZone in any namespace."""

    namespace: NamespaceName | None = None
    """Its namespace, if that is another one. This needs loginSecretRef, and the OneZone must list
    the resource's namespace in spec.tenantNamespaces."""


class LoginReference(SecretReference):
    """A Secret in the resource's namespace, with the keys username and password."""


# The base of a kind's spec says whether it takes a login: RequiredLoginSpec always, LoginSpec
# optionally, any other never. The CRD's rules and the chart's roles for tenants follow from it.
class LoginSpec(OwnedSpec):
    """The object as it should be. What is absent is not enforced."""

    zone_ref: ZoneLocation
    """The zone."""

    login_secret_ref: LoginReference | None = None
    """A Secret with the keys username and password, which may be a token. The resource then has
    that user's rights instead of oneadmin's, and a new object belongs to that user."""


class RequiredLoginSpec(LoginSpec):
    """The object as it should be. What is absent is not enforced."""

    login_secret_ref: LoginReference
    """A Secret with the keys username and password, which may be a token. The resource has that
    user's rights, and a new object belongs to that user."""


LOGIN_RULES = (
    (
        "!has(self.spec.zoneRef.__namespace__) || has(self.spec.loginSecretRef)",
        "zoneRef.namespace needs loginSecretRef",
    ),
    (
        "has(self.spec.loginSecretRef) == has(oldSelf.spec.loginSecretRef)",
        "loginSecretRef cannot be added or removed: delete the resource and create another",
    ),
)
"""CEL rules on a whole resource whose spec is a ``LoginSpec``."""


class Creation(Model):
    """Recorded before the call that creates the object, whose answer may get lost."""

    attempts: int
    """Calls that were not refused, and so may have created it."""
    time: Moment
    """When the last one was made."""
    last_id: Annotated[int, Field(alias="lastID")]
    """The highest ID of this kind before the first one."""


class Record(Model):
    """The parts of the spec that were applied to the object, without their values."""

    fields: _Names = Field(default_factory=list)
    """Those that the object may still have."""
    rights: _Names = Field(default_factory=list)
    """Those of them that are taken back even without spec.prune."""
    reverted: _Names = Field(default_factory=list)
    """The latest that were taken back. They are taken back again after a restore."""


class FixtureStatus(Model):
    """Observed state of the object."""

    observed_generation: int = 0
    """Generation of the spec that this describes."""
    id: int | None = None
    """The object's ID in the zone."""
    state: Annotated[str, Field(max_length=64)] | None = None
    """The object's state in the zone."""
    message: Text = ""
    """What the resource waits for, why it is refused, or the zone's warnings."""
    history: Annotated[str, Field(max_length=64)] | None = None
    """Identifies the zone's database that id and creation refer to. A restore changes it."""
    creation: Creation | None = None
    """Present while the object is being created."""
    applied: Annotated[str, Field(max_length=64)] | None = None
    """Identifies the versions of the spec and its Secrets that were last in force. A difference
    from those is drift."""
    normalized: dict[str, Annotated[str, Field(max_length=64)]] = Field(default_factory=dict)
    """Values that the zone stores in another form, or encrypted, each with a keyed digest of both
    forms."""
    record: Record | None = None
    """What was applied to the object."""
    left: _Names | None = None
    """What has left the spec, and is still in the zone."""
    lost_id: Annotated[int | None, Field(alias="lostID")] = None
    """The ID that the object had before a restore removed it."""
    predecessors: _Names | None = None
    """The resources whose object this one has taken over, or will take over."""
    declared_by: str | None = None
    """With deletionPolicy Delete: the Kustomization, Application or release that applies it."""
    handover_time: Moment | None = None
    """When a deletion stops waiting for a resource that takes the object over."""
    abandon_time: Moment | None = None
    """When a deletion stops waiting for an unavailable zone, and keeps the object."""
    conditions: Annotated[list[Condition], Field(json_schema_extra=map_list("type"))] = Field(
        default_factory=list
    )
    """Ready, Reconciled, Reconciling and Stalled."""

    @property
    def stall(self) -> Condition | None:
        """The condition Stalled, if it is true."""
        true_conditions = (condition for condition in self.conditions if condition.status == "True")
        return next(
            (condition for condition in true_conditions if condition.type == "Stalled"), None
        )


Spec_co = TypeVar("Spec_co", bound=FixtureSpec, covariant=True)


class Fixture(Model, Generic[Spec_co]):  # noqa: UP046 - covariance cannot be inferred
    """A resource that declares one object of a zone. The name of a subclass is its kind."""

    FIXED: ClassVar[tuple[str, ...]] = ()
    """Fields of the spec that can change only while there is no object, or a failed one."""

    metadata: RequestMetadata
    spec: Spec_co
    status: FixtureStatus = Field(default_factory=FixtureStatus)

    @classmethod
    def takes_login(cls) -> bool:
        """Return True if this kind has spec.loginSecretRef, to act as a user other than
        oneadmin.
        """
        spec = cls.model_fields["spec"].annotation
        return isinstance(spec, type) and issubclass(spec, LoginSpec)

    @property
    def login_secret(self) -> str | None:
        """The name in spec.loginSecretRef, or None if the fixture acts as oneadmin."""
        reference = self.spec.login_secret_ref if isinstance(self.spec, LoginSpec) else None
        return reference.name if reference else None

    @property
    def zone_key(self) -> tuple[str, str]:
        """The namespace and name of its zone."""
        zone = self.spec.zone_ref
        named = zone.namespace if isinstance(zone, ZoneLocation) else None
        return named or self.metadata.namespace, zone.name

    @property
    def kind(self) -> str:
        return type(self).__name__

    @property
    def name(self) -> str:
        return self.metadata.name

    @property
    def object_name(self) -> str:
        """The name of the declared object in the zone: spec.name, or else metadata.name."""
        return self.spec.name or self.metadata.name

    @property
    def is_deleted(self) -> bool:
        """Whether its deletion has started."""
        return self.metadata.deletion_timestamp is not None

    @property
    def is_reconciled(self) -> bool:
        """Whether the condition Reconciled is true for the current generation of the fixture's
        spec.
        """
        return self.status.observed_generation == self.metadata.generation and any(
            (condition.type, condition.status) == ("Reconciled", "True")
            for condition in self.status.conditions
        )

    @property
    def seniority(self) -> tuple[str, str]:
        """The sort key (creation time, name). If two fixtures conflict, the lower key wins."""
        return self.metadata.creation_timestamp, self.name

    @property
    def has_finalizer(self) -> bool:
        return naming.FIXTURE_FINALIZER in self.metadata.finalizers


AnyFixture = Fixture[FixtureSpec]


def has_login(live: Mapping[str, Any]) -> bool:
    """Return True if a fixture's manifest has spec.loginSecretRef."""
    return "loginSecretRef" in live["spec"]
