"""The base class, field types and CEL helpers of the custom resources."""

from datetime import datetime
from typing import Annotated, Any

from pydantic import BaseModel, ConfigDict, Field, WithJsonSchema
from pydantic.alias_generators import to_camel

Name = Annotated[str, Field(max_length=253)]
Text = Annotated[str, Field(max_length=1024)]
Moment = Annotated[str, Field(json_schema_extra={"format": "date-time"})]
HostName = Annotated[str, Field(max_length=253, pattern=r"^(\*\.)?[a-z0-9]([-a-z0-9.]*[a-z0-9])?$")]
NamespaceName = Annotated[str, Field(max_length=63, pattern="^[a-z0-9]([-a-z0-9]*[a-z0-9])?$")]
StringMap = dict[Annotated[str, Field(max_length=317)], Annotated[str, Field(max_length=4096)]]

ConfigValue = Annotated[
    Any, WithJsonSchema({"x-kubernetes-preserve-unknown-fields": True, "nullable": True})
]
"""A CRD cannot express "value, map or list": the operator validates it, null included."""

ATOMIC: dict[str, Any] = {"x-kubernetes-list-type": "atomic"}
"""A list that is replaced as a whole."""


class Model(BaseModel):
    """A part of a custom resource, with camelCase field names in JSON."""

    model_config = ConfigDict(
        alias_generator=to_camel,
        populate_by_name=True,
        use_attribute_docstrings=True,
        frozen=True,
        extra="ignore",
    )


class SecretReference(Model):
    """A Secret in the OneZone's namespace."""

    name: Annotated[str, Field(min_length=1, max_length=253)]
    """Name of the Secret."""


def rules(*given: tuple[str, str]) -> dict[str, Any]:
    """Return the schema extension that declares these (CEL rule, error message) pairs."""
    return {"x-kubernetes-validations": [{"rule": rule, "message": text} for rule, text in given]}


def unchanged(advice: str, *names: str, within: str = "") -> tuple[tuple[str, str], ...]:
    """Return (CEL rule, error message) pairs that make the fields ``names`` immutable.

    ``advice`` ends each message. ``within`` is the path to the fields' parent, such as ".spec".
    """
    new = f"self{within}"
    old = f"oldSelf{within}"
    return tuple(
        (
            (
                f"has({new}.{name}) == has({old}.{name})"
                f" && (!has({new}.{name}) || {new}.{name} == {old}.{name})"
            ),
            f"{name} cannot be changed: {advice}",
        )
        for name in names
    )


def map_list(key: str) -> dict[str, Any]:
    """Return the schema extension for a list whose items are identified by the field ``key``."""
    return {"x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": [key]}


def timestamp(moment: datetime) -> str:
    """Format a UTC time as Kubernetes does."""
    return moment.strftime("%Y-%m-%dT%H:%M:%SZ")
