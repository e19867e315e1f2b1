"""Builds the page of the fixtures from their CRDs and the planner's reasons."""

import ast
import inspect
from collections.abc import Callable, Iterable
from itertools import pairwise
from typing import Any

from onezone_operator import naming
from onezone_operator.fixtures.steps import Reason
from onezone_operator.models import crd
from onezone_operator.models.fixture import FixtureSpec, OwnedSpec
from onezone_operator.models.fixture_kinds import FIXTURES

_FIELDS = "| field | type | default | meaning |\n|---|---|---|---|"
_HEAD = f"""\
# Fixtures

`{naming.API_VERSION}`, namespaced. There is a [how-to guide](../how-to/fixtures.md), and
`kubectl get {naming.FIXTURE_CATEGORY}` lists all kinds.
"""


def build_fixtures(rows: Callable[[dict[str, Any]], Iterable[str]]) -> str:
    """Show the fields that kinds share only once. ``rows`` describes those of a schema."""
    schemas = {
        each.kind: crd.build_crd(each)["spec"]["versions"][0]["schema"]["openAPIV3Schema"]
        for each in crd.DEFINITIONS
        if each.kind in naming.FIXTURE_PLURALS
    }
    common, owned = (
        {it.alias for it in each.model_fields.values()} for each in (FixtureSpec, OwnedSpec)
    )
    owners = [kind for kind, each in schemas.items() if owned <= _fields(each).keys()]

    def table(schema: dict[str, Any], names: Iterable[str | None]) -> list[str]:
        fields = {name: it for name, it in _fields(schema).items() if name in names}
        return [_FIELDS, *rows({"properties": fields}), ""] if fields else []

    sample = schemas[owners[0]]
    parts = [_HEAD, "## Every spec\n", *table(sample, common)]
    parts += [f"{', '.join(owners)} also have:\n", *table(sample, owned - common)]
    for kind, schema in schemas.items():
        rules = schema["properties"]["spec"]["x-kubernetes-validations"]
        fixed = ", ".join(
            f"`{each['message'].split()[0]}`" for each in rules if "oldSelf" in each["rule"]
        )
        if later := ", ".join(f"`{each}`" for each in FIXTURES[kind].FIXED):
            fixed += f". Immutable once it exists, unless it has failed: {later}"
        parts += [f"## {kind}\n", f"{schema['description']} Immutable: {fixed}.\n"]
        parts += table(schema, _fields(schema).keys() - (owned if kind in owners else common))
    status = sample["properties"]["status"]
    parts += ["## Status\n", _FIELDS, *rows(status)]
    for kind, schema in schemas.items():
        fields = schema["properties"]["status"]["properties"]
        if own := {name: it for name, it in fields.items() if name not in status["properties"]}:
            parts += [f"\nA {kind} also has:\n", _FIELDS, *rows({"properties": own})]
    parts += ["\n## Reasons\n\n| reason | meaning |\n|---|---|", *_reasons()]
    return "\n".join(parts) + "\n"


def _fields(schema: dict[str, Any]) -> dict[str, Any]:
    fields: dict[str, Any] = schema["properties"]["spec"]["properties"]
    return fields


def _reasons() -> Iterable[str]:
    (declared,) = ast.parse(inspect.getsource(Reason)).body
    assert isinstance(declared, ast.ClassDef)
    for member, meaning in pairwise(declared.body):
        if isinstance(member, ast.Assign) and isinstance(meaning, ast.Expr):
            text = " ".join(ast.literal_eval(meaning.value).split())
            yield f"| `{ast.literal_eval(member.value)}` | {text} |"
