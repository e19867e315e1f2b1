"""Reads the schemas of the CRDs."""

from onezone_operator.models.crd import DEFINITIONS, build_crd


def schema(definition=DEFINITIONS[0]):
    return build_crd(definition)["spec"]["versions"][0]["schema"]["openAPIV3Schema"]


def walk(node, path=""):
    yield path, node
    for name, child in node.get("properties", {}).items():
        yield from walk(child, f"{path}.{name}")
    for key in ("items", "additionalProperties"):
        if isinstance(node.get(key), dict):
            yield from walk(node[key], f"{path}[]")
