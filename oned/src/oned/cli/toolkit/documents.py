"""Objects as XML, JSON, YAML, and as templates that can be edited."""

from __future__ import annotations

import json
from collections.abc import Collection, Iterable
from typing import Any

import click
from lxml import etree

from oned.printable import CONTROLS, printable
from oned.template import Attribute, Template, Value, Vector


def print_document(element: etree._Element, form: str, *, lists: Iterable[str] = ()) -> None:
    """Print XML as it is (indented), or as JSON or YAML.

    Args:
        element: what the API answered.
        form: ``xml``, ``json`` or ``yaml``.
        lists: elements that become a list even when there is one only, as ``ID`` or ``GROUPS/ID``.
    """
    if form == "xml":
        text = _as_xml(element)
    else:
        content = {str(element.tag): as_data(element, lists=frozenset(lists))}
        if form == "json":
            text = printable(json.dumps(content, indent=2, ensure_ascii=False))
        else:
            import yaml  # noqa: PLC0415 (slow to load, and few want it)

            # PyYAML escapes bidirectional controls only together with all else beyond ASCII.
            is_plain = not any(CONTROLS.search(each.text or "") for each in element.iter())
            text = yaml.safe_dump(content, sort_keys=False, allow_unicode=is_plain)
    # These formats are UTF-8 whatever the locale.
    click.echo(text.encode(), nl=form != "yaml")


def _as_xml(element: etree._Element) -> str:
    etree.indent(element)
    for each in element.iter():
        if (text := each.text) and CONTROLS.search(text):
            each.text = text  # Replaces the CDATA section, which cannot hold character references.
    xml = etree.tostring(element, encoding="unicode")
    return CONTROLS.sub(lambda found: f"&#x{ord(found[0]):X};", xml)


def as_data(element: etree._Element, *, lists: frozenset[str] = frozenset()) -> Any:
    """XML as nested dictionaries; repeated elements become lists.

    As in OpenNebula, an empty CDATA section is ``""`` and an element without content is ``{}``.
    """
    if not len(element):
        return {} if element.text is None else element.text
    data: dict[str, Any] = {}
    for child in element:
        name = str(child.tag)
        value = as_data(child, lists=lists)
        if name not in data:
            is_list = name in lists or f"{element.tag}/{name}" in lists
            data[name] = [value] if is_list else value
        elif isinstance(data[name], list):
            data[name].append(value)
        else:
            data[name] = [data[name], value]
    return data


def shown_as_template(found: etree._Element, path: str, hidden: Collection[str] = ()) -> str:
    """Return an element's content as an editable template, without the ``hidden`` attributes."""
    template = found.find(path)
    if template is None:
        return ""
    return Template.stored(
        Attribute(str(each.tag), _value(each)) for each in template if each.tag not in hidden
    ).to_text()


def shown_as_vectors(found: etree._Element, path: str) -> str:
    """The elements at a path, as attributes that can be edited."""
    return Template.stored(
        Attribute(str(each.tag), _value(each)) for each in found.iterfind(path) if len(each)
    ).to_text()


def _value(element: etree._Element) -> Value:
    if len(element):
        return Vector.stored({str(item.tag): item.text or "" for item in element})
    return element.text or ""
