"""Formats the XML of API objects as indented XML, JSON, YAML, or editable template text."""

import json
from collections.abc import Collection, Iterable
from functools import cache
from typing import Any

import click
from lxml import etree
lazy import yaml

from oned.base.printable import CONTROLS, printable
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
            # PyYAML escapes bidirectional controls only together with all else beyond ASCII.
            is_plain = not CONTROLS.search(etree.tostring(element, encoding=str, method="text"))
            text = _as_yaml(content, is_plain=is_plain)
    # These formats are UTF-8 whatever the locale.
    click.echo(text.encode(), nl=form != "yaml")


def _as_yaml(content: dict[str, Any], *, is_plain: bool) -> str:
    """Return what ``as_data`` built as YAML. Unless ``is_plain``, all beyond ASCII is escaped.

    ``yaml.dump`` would build a node for each value first, which takes most of its time.
    """
    resolve = yaml.resolver.Resolver().resolve
    mapping = yaml.MappingStartEvent(None, None, implicit=True, flow_style=False)
    sequence = yaml.SequenceStartEvent(None, None, implicit=True, flow_style=False)
    mapping_end, sequence_end = yaml.MappingEndEvent(), yaml.SequenceEndEvent()
    events: list[yaml.Event] = [yaml.StreamStartEvent(), yaml.DocumentStartEvent()]

    @cache
    def scalar(text: str) -> yaml.Event:
        """Return the event of a text, which is quoted if it would be read as another type."""
        is_text = resolve(yaml.ScalarNode, text, (True, False)) == "tag:yaml.org,2002:str"
        return yaml.ScalarEvent(None, None, (is_text, True), text)

    def add(value: Any) -> None:
        if isinstance(value, str):
            events.append(scalar(value))
        elif isinstance(value, dict):
            events.append(mapping)
            for key, item in value.items():
                events.append(scalar(key))
                add(item)
            events.append(mapping_end)
        else:
            events.append(sequence)
            for item in value:
                add(item)
            events.append(sequence_end)

    add(content)
    events += yaml.DocumentEndEvent(), yaml.StreamEndEvent()
    dumper = getattr(yaml, "CSafeDumper", yaml.SafeDumper)
    return str(yaml.emit(events, Dumper=dumper, allow_unicode=is_plain))


def _as_xml(element: etree._Element) -> str:
    """Indent ``element`` in place, and return it as text with control characters escaped."""
    etree.indent(element)
    for node in element.iter():
        if (text := node.text) and CONTROLS.search(text):
            node.text = text  # Replaces the CDATA section, which cannot hold character references.
    xml = etree.tostring(element, encoding="unicode")
    return CONTROLS.sub(lambda control: f"&#x{ord(control[0]):X};", xml)


def as_data(element: etree._Element, *, lists: frozenset[str] = frozenset()) -> Any:
    """Convert XML to nested dictionaries. Repeated elements, and those in ``lists``, become lists.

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
    """Return the children of the element at ``path`` as template text, except ``hidden`` ones.

    The result is "" if ``found`` has no such element.
    """
    template = found.find(path)
    if template is None:
        return ""
    return Template.stored(
        Attribute(str(child.tag), _value(child)) for child in template if child.tag not in hidden
    ).to_text()


def shown_as_vectors(found: etree._Element, path: str) -> str:
    """Return the elements at ``path`` that have children as template text: ``TAG = [...]``."""
    return Template.stored(
        Attribute(str(vector.tag), _value(vector)) for vector in found.iterfind(path) if len(vector)
    ).to_text()


def _value(element: etree._Element) -> Value:
    """Convert an element to a template value: a vector if it has children, else its text."""
    if len(element):
        return Vector.stored({str(item.tag): item.text or "" for item in element})
    return element.text or ""
