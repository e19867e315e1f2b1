"""Objects as XML, JSON, YAML, and as templates that can be edited."""

from __future__ import annotations

import copy
import json
from collections.abc import Collection, Iterable
from typing import Any

import click
from lxml import etree

from oned.template import Template


def print_document(element: etree._Element, form: str, *, lists: Iterable[str] = ()) -> None:
    """Print XML as it is (indented), or as JSON or YAML.

    Args:
        element: what the API answered.
        form: ``xml``, ``json`` or ``yaml``.
        lists: elements that become a list even when there is one only, as ``ID`` or ``GROUPS/ID``.
    """
    if form == "xml":
        etree.indent(element)
        click.echo(etree.tostring(element, encoding="unicode"))
        return
    content = {str(element.tag): as_data(element, lists=frozenset(lists))}
    if form == "json":
        click.echo(json.dumps(content, indent=2, ensure_ascii=False))
    else:
        import yaml  # noqa: PLC0415 (slow to load, and few want it)

        click.echo(yaml.safe_dump(content, sort_keys=False, allow_unicode=True), nl=False)


def as_data(element: etree._Element, *, lists: frozenset[str] = frozenset()) -> Any:
    """XML as nested dictionaries; repeated elements become lists, empty ones ``{}``."""
    if not len(element):
        return element.text or {}
    data: dict[str, Any] = {}
    for child in element:
        name, value = str(child.tag), as_data(child, lists=lists)
        if name not in data:
            is_list = name in lists or f"{element.tag}/{name}" in lists
            data[name] = [value] if is_list else value
        elif isinstance(data[name], list):
            data[name].append(value)
        else:
            data[name] = [data[name], value]
    return data


def shown_as_template(found: etree._Element, path: str, hidden: Collection[str] = ()) -> str:
    """What an element holds, but for the ``hidden`` attributes, as text that can be edited."""
    template = found.find(path)
    if template is None:
        return ""
    shown = copy.deepcopy(template)
    shown[:] = [each for each in shown if each.tag not in hidden]
    return Template.parse(etree.tostring(shown, encoding="unicode", with_tail=False)).to_text()
