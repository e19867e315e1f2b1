"""The rules for ``allowed`` match the OneZone's schema."""

from collections.abc import Iterator
from typing import Any

import yaml

from onezone_operator.config import Allowed
from onezone_operator.models.crd import ONEZONE, render_crd
from onezone_operator.reconcile.allowed_fields import FORMS, ZONE_RULES


def fields(schema: Any, path: str = "") -> Iterator[str]:
    for name, child in schema.get("items", schema).get("properties", {}).items():
        yield path + name
        yield from fields(child, f"{path}{name}.")


def test_each_rule_names_a_field_and_each_reference_to_a_secret_has_a_rule():
    (version,) = yaml.safe_load(render_crd(ONEZONE))["spec"]["versions"]
    known = set(fields(version["schema"]["openAPIV3Schema"]))
    ruled = {".".join(it.keys) for it in ZONE_RULES if not it.path.lower().endswith("annotations")}
    assert ruled | {it.path for it in ZONE_RULES} <= known
    assert {it.other for it in ZONE_RULES if it.other} <= known
    assert {it.kind for it in ZONE_RULES} <= Allowed.model_fields.keys()
    assert {it.form for it in ZONE_RULES} == FORMS.keys()
    secrets = {it for it in known if it.startswith("spec.") and "secret" in it.lower()}
    assert {it for it in secrets if it.endswith((".name", ".secretName"))} <= ruled
