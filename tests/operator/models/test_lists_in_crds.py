"""The API server stores lists as they were applied."""

from typing import Any

import pytest

from onezone_operator.models import crd


def defaults_in_lists(schema: dict[str, Any], path: str) -> list[str]:
    children = {f"{path}.{name}": each for name, each in schema.get("properties", {}).items()}
    if "items" in schema:
        children[f"{path}[]"] = schema["items"]
    found = [path] if "[]" in path and "default" in schema else []
    return found + [it for name, each in children.items() for it in defaults_in_lists(each, name)]


@pytest.mark.parametrize("definition", crd.DEFINITIONS, ids=lambda each: each.kind)
def test_no_item_of_a_list_has_a_default(definition: crd.Definition):
    """A list is compared as a whole, so Argo CD and `kubectl apply` would always patch it."""
    (version,) = crd.build_crd(definition)["spec"]["versions"]
    assert defaults_in_lists(version["schema"]["openAPIV3Schema"], definition.kind) == []
