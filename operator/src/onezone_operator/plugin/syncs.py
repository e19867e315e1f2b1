"""Tells from an object's metadata what a GitOps sync does to a change that the plugin has made."""

import contextlib
import json
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

import yaml

from onezone_operator import naming
from onezone_operator.models.observed import Manifest
from onezone_operator.naming import LAST_APPLIED

_FLUX = "Flux"
_TOOLS = {
    "kustomize.toolkit.fluxcd.io/name": _FLUX,
    "argocd.argoproj.io/tracking-id": "Argo CD",
    "argocd-controller": "Argo CD",
    "meta.helm.sh/release-name": "Helm",
}
"""The label, annotation or field manager by which each tool is recognised."""


def build_advice(before: Manifest, change: Manifest) -> str | None:
    """Return what a sync does to each field of the merge patch ``change``, and the lines for Git.

    ``before`` is the object without the change. The result is None if no tool manages the object
    and no applied manifest sets such a field.
    """
    texts = (_advise(before, path, value) for path, value in _fields(change))
    return "\n".join(filter(None, texts)) or None


def _advise(before: Manifest, path: list[str], value: Any) -> str | None:
    """Return the advice of ``build_advice`` for one field."""
    field = ".".join(path)
    subject = f"{before['kind']} {before['metadata']['name']}"
    tool = _find_tool(before["metadata"])
    if _is_reverted(before, path, value, tool):
        effect = f"warning: the next {f'sync by {tool}' if tool else 'apply'} reverts {field}."
    elif tool:
        effect = f"{tool} manages {subject}. A sync keeps {field}, unless Git has another value."
    else:
        return None
    if value is None:
        return f"{effect}\nTo make it last, remove that field from the manifest of {subject}."
    if before["kind"] == "Secret" and path[-1] != naming.KNOWN_HOSTS_KEY:  # Only that is public.
        return f"{effect}\nTo make it last, copy that field from {subject} into its manifest."
    for key in reversed(path):
        value = {key: value}
    lines = yaml.safe_dump(value).rstrip()
    return f"{effect}\nTo make it last, put this into the manifest of {subject}:\n\n{lines}\n"


def _fields(change: Manifest) -> Iterator[tuple[list[str], Any]]:
    """Yield the path and the value of each field that a merge patch sets."""
    for key, value in change.items():
        if isinstance(value, dict):
            yield from (([key, *path], below) for path, below in _fields(value))
        else:
            yield [key], value


def _find_tool(metadata: Manifest) -> str | None:
    """Return the GitOps tool that manages an object, or its owner, such as a SealedSecret."""
    marks = {*(metadata.get("labels") or ()), *(metadata.get("annotations") or ())}
    marks.update(entry.get("manager") for entry in metadata.get("managedFields") or ())
    tools = [tool for mark, tool in _TOOLS.items() if mark in marks]
    tools += [
        f"{owner['kind']} {owner['name']}"
        for owner in metadata.get("ownerReferences") or ()
        if owner.get("controller") and owner["kind"] != naming.KIND
    ]
    return next(iter(tools), None)


def _is_reverted(before: Manifest, path: Sequence[str], value: Any, tool: str | None) -> bool:
    """Return True if the records of earlier writes show that a sync undoes this value.

    False is no proof: after one change by the plugin, only client-side apply still has its record.
    """
    metadata = before["metadata"]
    with contextlib.suppress(KeyError, TypeError, ValueError):
        applied = _at(json.loads(metadata["annotations"][LAST_APPLIED]), path)
        if applied is not None and applied != value:
            return True
    for entry, fields in _owners(metadata, path):
        manager = entry.get("manager", "")
        if isinstance(value, list):  # A set, each of whose items has its own managers.
            items = [json.loads(key[2:]) for key in fields if key.startswith("v:")]
            keeps, changes = any(it in value for it in items), any(it not in value for it in items)
        else:
            keeps = _at(before, path) == value
            changes = not keeps
        if tool == _FLUX and manager.startswith("kubectl"):  # Flux removes what kubectl has set.
            if keeps:
                return True
        elif changes and entry.get("operation") == "Apply" and naming.OPERATOR not in manager:
            return True
    return False


def _owners(metadata: Manifest, path: Sequence[str]) -> Iterator[tuple[Manifest, Manifest]]:
    """Yield each entry of ``managedFields`` that has the field, with what it has below that."""
    for entry in metadata.get("managedFields") or ():
        if (fields := _at(entry.get("fieldsV1"), [f"f:{key}" for key in path])) is not None:
            yield entry, fields


def _at(document: Any, path: Sequence[str]) -> Any:
    """Return the value at a path in nested mappings, or None if it is absent."""
    for key in path:
        document = document.get(key) if isinstance(document, Mapping) else None
    return document
