"""Converts the documents of OneFlow and OneKS to the format of OpenNebula 7.4."""

import json
from collections.abc import Callable
from typing import Any

from oned.resources.documents import Document
from oned.template import Template, Vector

_RENAMED = {"custom_attrs": "user_inputs", "custom_attrs_values": "user_inputs_values"}


def upgrade(document: Document, version: tuple[int, int]) -> None:
    """Convert a document's JSON in place, if its format has changed since OpenNebula
    ``version``.
    """
    for types, since, name, change in _CHANGES:
        if document.type in types and version < since and (text := document.template.get(name)):
            content = json.loads(text)
            change(content)
            document.template.set(name, json.dumps(content, separators=(",", ":")))


def _service(content: dict[str, Any]) -> None:
    """Convert a OneFlow service or service template to the format of 7.0, in place."""
    for part in (content, *content["roles"]):
        part.update({new: part.pop(old) for old, new in _RENAMED.items() if old in part})
    for role in content["roles"]:
        role.update(type="vm", template_id=role.pop("vm_template"))
        if "vm_template_contents" in role:
            role["template_contents"] = _contents(role.pop("vm_template_contents") or "")


def _contents(text: str) -> dict[str, Any]:
    """Parse a template's text into a dict. Vectors and repeated attributes become lists.

    Raise ``TemplateError`` if the text is malformed.
    """
    attributes: dict[str, list[Any]] = {}
    for name, value, _ in Template.parse(text, literal=True):
        attributes.setdefault(name, []).append(dict(value) if isinstance(value, Vector) else value)
    return {
        name: values[0] if len(values) == 1 and isinstance(values[0], str) else values
        for name, values in attributes.items()
    }


def _kubernetes_cluster(content: dict[str, Any]) -> None:
    """Move a OneKS cluster's two networks into a new ``deployment`` key, unless it has one."""
    if "deployment" not in content and {"public_network", "private_network"} <= content.keys():
        networks = {it: {"id": content.pop(f"{it}_network")} for it in ("public", "private")}
        content["deployment"] = {"cluster": {"id": 0}, "networks": networks}


def _kubernetes_group(content: dict[str, Any]) -> None:
    """Set a OneKS group's ``uuid`` to its name, unless it has one."""
    content.setdefault("uuid", content["name"])


_CHANGES: tuple[tuple[tuple[int, ...], tuple[int, int], str, Callable[[Any], None]], ...] = (
    ((100, 101), (7, 0), "BODY", _service),
    ((120,), (7, 4), "CLUSTER_BODY", _kubernetes_cluster),
    ((121,), (7, 4), "GROUP_BODY", _kubernetes_group),
)
"""The types of documents, the version with the new format, and the attribute with the JSON."""
