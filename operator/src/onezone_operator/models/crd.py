"""Generates the CRDs from the models: structural schemas, CEL rules, columns and subresources.

The result is committed in ``crds/``, and a test fails if it is out of date.
"""

import json
from dataclasses import dataclass
from typing import Any, cast

import yaml
from pydantic import BaseModel

from onezone_operator import naming
from onezone_operator.models.bootstrap import BOOTSTRAP_RULE
from onezone_operator.models.fixture import LOGIN_RULES, AnyFixture, fixed_rules
from onezone_operator.models.fixture_kinds import FIXTURES
from onezone_operator.models.onezone import OneZone, OneZoneSpec
from onezone_operator.models.onezonebackup import (
    OneZoneBackup,
    OneZoneBackupSpec,
    OneZoneBackupStatus,
)
from onezone_operator.models.onezonetask import OneZoneTask, OneZoneTaskSpec, OneZoneTaskStatus
from onezone_operator.models.status import OneZoneStatus

_Columns = tuple[tuple[str, str, str, int], ...]

_HEADER = "# Generated from the models of onezone-operator: change those, then `make crds`.\n"

_UNSEEN = {"observedGeneration": 0}
"""The default status, until the operator writes one.

kstatus would consider a resource without a status to be up to date.
"""

_KEPT = frozenset(
    {
        "type",
        "format",
        "description",
        "default",
        "enum",
        "minimum",
        "maximum",
        "minLength",
        "maxLength",
        "maxItems",
        "maxProperties",
        "pattern",
        "required",
        "nullable",
        "anyOf",
    }
)
"""JSON schema keywords that are allowed unchanged in a structural schema."""


@dataclass(frozen=True, slots=True)
class Definition:
    """The definition of one custom resource.

    Attributes:
        about: the model whose docstring describes it.
        columns: what ``kubectl get`` shows: name, type, path, and 1 for ``-o wide`` only.
        rules: CEL rules on the whole object, in addition to those of the spec's model.
        scale: the scale subresource, if any.
    """

    kind: str
    plural: str
    singular: str
    short_name: str
    about: type[BaseModel]
    spec: type[BaseModel]
    status: type[BaseModel]
    columns: _Columns
    rules: tuple[tuple[str, str], ...] = ()
    scale: dict[str, str] | None = None
    categories: tuple[str, ...] = (naming.CATEGORY,)

    @property
    def file_name(self) -> str:
        return f"{self.plural}.{naming.GROUP}.yaml"


ONEZONE = Definition(
    kind=naming.KIND,
    plural=naming.PLURAL,
    singular=naming.SINGULAR,
    short_name=naming.SHORT_NAME,
    about=OneZone,
    spec=OneZoneSpec,
    status=OneZoneStatus,
    columns=(
        ("Ready", "string", '.status.conditions[?(@.type=="Ready")].status', 0),
        ("Servers", "string", ".status.readyServers", 0),
        ("Leader", "string", ".status.leader", 0),
        ("Term", "integer", ".status.term", 0),
        # The API server shows the first of two fields that exists.
        ("Health", "string", ".status.diagnosis['verdict','health']", 0),
        ("Status", "string", ".status['attention','plan'].message", 0),
        ("Age", "date", ".metadata.creationTimestamp", 0),
        ("Desired", "integer", ".spec.replicas", 1),
        ("Endpoint", "string", ".status.endpoint", 1),
        ("Reason", "string", '.status.conditions[?(@.type=="Ready")].reason', 1),
        ("Console", "string", ".status.console.url", 1),
    ),
    rules=(
        (
            f"size(self.metadata.name) <= {naming.NAME_MAX}",
            (
                f"metadata.name may have {naming.NAME_MAX} characters at most: "
                "names of pods and volumes are made from it"
            ),
        ),
        (
            "self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')",
            (
                "metadata.name must begin with a letter and hold only a-z, 0-9 and -: "
                "it is the name of a Service"
            ),
        ),
        BOOTSTRAP_RULE,
    ),
    scale={
        "specReplicasPath": ".spec.replicas",
        "statusReplicasPath": ".status.replicas",
        "labelSelectorPath": ".status.selector",
    },
)

TASK = Definition(
    kind=naming.TASK_KIND,
    plural=naming.TASK_PLURAL,
    singular=naming.TASK_SINGULAR,
    short_name=naming.TASK_SHORT_NAME,
    about=OneZoneTask,
    spec=OneZoneTaskSpec,
    status=OneZoneTaskStatus,
    columns=(
        ("Zone", "string", ".spec.zoneRef.name", 0),
        ("Type", "string", ".spec.type", 0),
        ("Server", "string", ".spec.server", 0),
        ("Succeeded", "string", '.status.conditions[?(@.type=="Succeeded")].status', 0),
        ("Status", "string", ".status.message", 0),
        ("Age", "date", ".metadata.creationTimestamp", 0),
        ("Confirmed", "boolean", ".spec.confirm", 1),
    ),
)

BACKUP = Definition(
    kind=naming.BACKUP_KIND,
    plural=naming.BACKUP_PLURAL,
    singular=naming.BACKUP_SINGULAR,
    short_name=naming.BACKUP_SHORT_NAME,
    about=OneZoneBackup,
    spec=OneZoneBackupSpec,
    status=OneZoneBackupStatus,
    columns=(
        ("Zone", "string", ".spec.zoneRef.name", 0),
        ("Succeeded", "string", '.status.conditions[?(@.type=="Succeeded")].status', 0),
        ("Verified", "boolean", ".status.verified", 0),
        ("Size", "integer", ".status.size", 0),
        ("Server", "string", ".status.server", 0),
        ("Age", "date", ".metadata.creationTimestamp", 0),
        ("Location", "string", ".status.location", 1),
        ("Status", "string", ".status.message", 1),
    ),
    rules=(
        (
            f"size(self.metadata.name) <= {naming.BACKUP_NAME_MAX}",
            (
                f"metadata.name may have {naming.BACKUP_NAME_MAX} characters at most: "
                "names of Jobs are made from it"
            ),
        ),
    ),
)


_OWN_COLUMNS: dict[str, _Columns] = {
    "OneVM": (
        ("Host", "string", ".status.host", 0),
        ("Address", "string", ".status.addresses[0]", 0),
    )
}


def _define_fixture(model: type[AnyFixture]) -> Definition:
    """Return the CRD definition of a kind that declares one object of a zone, such as OneHost."""
    kind = model.__name__
    return Definition(
        kind=kind,
        plural=naming.FIXTURE_PLURALS[kind],
        singular=kind.lower(),
        short_name="",
        about=model,
        spec=cast("type[BaseModel]", model.model_fields["spec"].annotation),
        status=cast("type[BaseModel]", model.model_fields["status"].annotation),
        columns=(
            ("Zone", "string", ".spec.zoneRef.name", 0),
            ("ID", "integer", ".status.id", 0),
            ("State", "string", ".status.state", 0),
            *_OWN_COLUMNS.get(kind, ()),
            ("Ready", "string", '.status.conditions[?(@.type=="Ready")].status', 0),
            ("Status", "string", ".status.message", 0),
            ("Age", "date", ".metadata.creationTimestamp", 0),
            ("Reason", "string", '.status.conditions[?(@.type=="Ready")].reason', 1),
            ("Deletion", "string", ".spec.deletionPolicy", 1),
        ),
        rules=(*(LOGIN_RULES if model.takes_login() else ()), *fixed_rules(model.FIXED)),
        categories=(naming.CATEGORY, naming.FIXTURE_CATEGORY),
    )


DEFINITIONS = (ONEZONE, BACKUP, TASK, *map(_define_fixture, FIXTURES.values()))
FILE_NAME = ONEZONE.file_name


def build_crd(definition: Definition = ONEZONE) -> dict[str, Any]:
    schema: dict[str, Any] = {
        "description": _one_line(definition.about.__doc__ or ""),
        "type": "object",
        "properties": {
            "apiVersion": {"type": "string"},
            "kind": {"type": "string"},
            "metadata": {"type": "object"},
            "spec": _with_default(_without_defaults_in_lists(_schema(definition.spec))),
            "status": _without_defaults(_schema(definition.status)) | {"default": _UNSEEN},
        },
    }
    if schema["properties"]["spec"].get("required"):
        # A spec with required fields cannot have a default, so it is required itself.
        schema["properties"]["spec"].pop("default", None)
        schema["required"] = ["spec"]
    if definition.rules:
        schema["x-kubernetes-validations"] = [
            {"rule": rule, "message": text} for rule, text in definition.rules
        ]
    scale = {} if definition.scale is None else {"scale": definition.scale}
    version = {
        "name": naming.VERSION,
        "served": True,
        "storage": True,
        "schema": {"openAPIV3Schema": schema},
        "subresources": {"status": {}, **scale},
        "additionalPrinterColumns": [
            {"name": name, "type": kind, "jsonPath": path}
            | ({"priority": priority} if priority else {})
            for name, kind, path, priority in definition.columns
        ],
    }
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{definition.plural}.{naming.GROUP}"},
        "spec": {
            "group": naming.GROUP,
            "names": {
                "kind": definition.kind,
                "listKind": f"{definition.kind}List",
                "plural": definition.plural,
                "singular": definition.singular,
                **({"shortNames": [definition.short_name]} if definition.short_name else {}),
                "categories": list(definition.categories),
            },
            "scope": "Namespaced",
            "versions": [version],
        },
    }


def render_crd(definition: Definition = ONEZONE) -> str:
    """Return the CRD as YAML, as it is committed in ``crds/``."""
    return _HEADER + yaml.dump(
        build_crd(definition), Dumper=_Dumper, sort_keys=False, width=100, allow_unicode=True
    )


class _Dumper(yaml.SafeDumper):
    """Writes no YAML anchors, which would make the file unreadable."""

    def ignore_aliases(self, data: Any) -> bool:
        """Return True, so that PyYAML writes repeated values in full instead of as anchors."""
        del data
        return True


def _schema(model: type[BaseModel]) -> dict[str, Any]:
    """Return a model's JSON schema in the structural form that Kubernetes requires."""
    raw = model.model_json_schema(by_alias=True, mode="validation")
    return _structural(raw, cast("dict[str, Any]", raw.get("$defs", {})))


def _structural(node: dict[str, Any], defs: dict[str, Any]) -> dict[str, Any]:
    """Convert a JSON schema node and its children to a Kubernetes structural schema.

    References into ``defs`` are inlined, optional types are unwrapped, and keywords that Kubernetes
    refuses are dropped.
    """
    node = _resolve(node, defs)
    result: dict[str, Any] = {}
    for key, value in node.items():
        if key in _KEPT or key.startswith("x-kubernetes-"):
            result[key] = _one_line(value) if key == "description" else value
    if "const" in node:
        result["enum"] = [node["const"]]
    if "properties" in node:
        result["properties"] = {
            name: _property(value, defs) for name, value in node["properties"].items()
        }
    if "items" in node:
        result["items"] = _structural(node["items"], defs)
    if isinstance(node.get("additionalProperties"), dict):
        result["additionalProperties"] = _structural(node["additionalProperties"], defs)
    if result.get("default", ...) is None:
        del result["default"]
    return result


def _property(node: dict[str, Any], defs: dict[str, Any]) -> dict[str, Any]:
    """Return the structural schema of one field.

    An object that is not optional and has no required fields gets a default made of its fields'
    defaults.
    """
    result = _structural(node, defs)
    is_optional = any(branch.get("type") == "null" for branch in node.get("anyOf", ()))
    if result.get("type") != "object" or is_optional or result.get("required"):
        return result
    return _with_default(result)


def _with_default(schema: dict[str, Any]) -> dict[str, Any]:
    """Return an object's schema with a default made of its fields' defaults, if there are any.

    Without it, the fields' defaults would not apply when the object is absent. CEL rules see a
    default exactly as it is written, so it must be complete.
    """
    properties = schema.get("properties", {})
    default = {name: value["default"] for name, value in properties.items() if "default" in value}
    return {**schema, "default": default} if default else schema


def _resolve(node: dict[str, Any], defs: dict[str, Any]) -> dict[str, Any]:
    """Return a schema node with its ``$ref`` inlined, and "X or null" reduced to X."""
    if "$ref" in node:
        target = _resolve(defs[node["$ref"].rpartition("/")[2]], defs)
        return {**target, **{key: value for key, value in node.items() if key != "$ref"}}
    branches = [branch for branch in node.get("anyOf", ()) if branch.get("type") != "null"]
    if len(branches) == 1:
        rest = {key: value for key, value in node.items() if key != "anyOf"}
        return {**_resolve(branches[0], defs), **rest}
    return node


def _without_defaults_in_lists(schema: dict[str, Any], *, in_list: bool = False) -> dict[str, Any]:
    """Return a schema in which the fields of a list's items only describe their defaults.

    The operator applies these. If the API server did, Argo CD and ``kubectl apply``, which compare
    a list as a whole, would always find a difference.
    """
    result = dict(schema)
    if "items" in schema:
        result["items"] = _without_defaults_in_lists(schema["items"], in_list=True)
    if "properties" in schema:
        result["properties"] = {
            name: _without_defaults_in_lists(each, in_list=in_list)
            for name, each in schema["properties"].items()
        }
    if in_list and (default := result.pop("default", None)) is not None:
        shown = default if isinstance(default, str) else json.dumps(default)
        result["description"] = f"{schema['description']} Default: {shown}."
    return result


def _without_defaults(node: Any) -> Any:
    """Return a copy of a schema without the ``default`` keywords in it and its nested maps.

    The operator writes the entire status, and the API server must add nothing.
    """
    if isinstance(node, dict):
        return {key: _without_defaults(value) for key, value in node.items() if key != "default"}
    return node


def _one_line(text: str) -> str:
    return " ".join(text.split())
