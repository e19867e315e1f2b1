"""Parses and writes templates as XML.

Each child of the root is an attribute. It holds either text, or one level of elements, which makes
it a vector. Stored XML is trusted, whereas invalid user input raises ``TemplateError``.
"""

import re
from collections.abc import Iterator
from functools import lru_cache
from typing import Any

from lxml import etree

from oned.base.errors import TemplateError
from oned.template.attributes import (
    NAMES_MAX,
    Attribute,
    Value,
    Vector,
    normal_item_name,
    too_many_names,
)
from oned.template.markup import has_more_tags
from oned.template.text import repeated_item, stripped

_MALFORMED_XML = "Parse error: XML Template malformed."
_TAGS_MAX = 4 * NAMES_MAX
"""Each attribute has two and often a CDATA section; some have comments."""

_TYPE_NOTES = frozenset({"str", "int", "float", "bool", "dict", "list", "null", "integer"})
"""Values of ``type="…"`` that serialisers such as dicttoxml add. They carry no data."""

_STORED_PARSER = etree.XMLParser(resolve_entities=False, huge_tree=True, collect_ids=False)
_CACHED_LENGTH_MAX = 16 * 1024
_WRITTEN = re.compile(
    r"<(\w+)><!\[CDATA\[([^\]]*(?:\](?!\]>)[^\]]*)*)\]\]></\1>|<(/?\w+)>|(?s:.+)", re.ASCII
)
"""A value with its name, a vector's tag, or the rest of a text that ``element`` did not write."""


def element(name: str, value: Value) -> str:
    """One attribute as XML, values in CDATA, items of a vector in alphabetical order."""
    if isinstance(value, str):
        return f"<{name}><![CDATA[{value}]]></{name}>"
    return f"<{name}>{value.to_xml()}</{name}>"


def parse_stored(content: str) -> tuple[Attribute, ...]:
    """Read attributes that ``element`` wrote, without checking them again.

    Each attribute of a short text is cached, because most of them survive a change of their
    object, and are the same in all VMs of one template.
    """
    if len(content) > _CACHED_LENGTH_MAX:
        return _read_stored(content)
    attributes: list[Attribute] = []
    start = 0
    while start < len(content):
        closing = f"</{content[start + 1 : content.find('>', start)]}>"
        end = content.find(closing, start) + len(closing)
        # If that end tag is missing, a user's text or an item's, the piece is not well-formed.
        if end < len(closing) or (piece := _read_cached(content[start:end])) is None:
            return _read_stored(content)
        attributes += piece
        start = end
    return tuple(attributes)


def _read_stored(content: str) -> tuple[Attribute, ...]:
    """Parse stored attributes with a regular expression, or with ``_read_any`` if they are unusual.

    An XML parser takes several times as long.
    """
    attributes = _read_written(content)
    return _read_any(content) if attributes is None else attributes


def _read_written(content: str) -> tuple[Attribute, ...] | None:
    """Parse attributes in exactly the form that ``element`` writes. Return None for other text."""
    if "\r" in content:  # which XML reads as a line feed
        return None
    attributes = []
    vector = ""
    items = dict[str, str]()
    for name, text, tag in _WRITTEN.findall(content):
        if name and vector:
            items[name] = text
        elif name:
            attributes.append(Attribute(name, text))
        elif tag and not vector and tag[0] != "/":
            vector = tag
            items = {}
        elif items and tag == f"/{vector}":
            attributes.append(Attribute(vector, Vector.stored(items)))
            vector = ""
        else:
            return None
    return None if vector else tuple(attributes)


def _read_any(content: str) -> tuple[Attribute, ...]:
    """Parse stored attributes with the XML parser, which handles every form."""
    attributes = []
    for child in etree.fromstring(f"<T>{content}</T>", _STORED_PARSER):
        value = (
            Vector.stored({str(item.tag): item.text or "" for item in child})
            if len(child)
            else child.text or ""
        )
        attributes.append(Attribute(str(child.tag), value))
    return tuple(attributes)


_read_cached = lru_cache(maxsize=512)(_read_written)


def parse_xml(text: str, notes: list[str] | None = None) -> Iterator[Attribute]:
    """Parse a user's XML template, yield its attributes, and append warnings to ``notes``."""
    notes = [] if notes is None else notes
    root = _document(text)
    _refuse_unread(root, has_value=False)
    names = 0
    for child in root:
        names += 1 + len(child)
        if names > NAMES_MAX:
            raise too_many_names()
        line: Any = child.sourceline
        value = _vector(child, notes) if len(child) else _text(child)
        yield Attribute(_name(child), value, line or 0)


def _document(text: str) -> etree._Element:
    """Parse untrusted XML and return its root. Refuse bad syntax, a DOCTYPE or too many tags."""
    # Nothing may precede an XML declaration. Blank lines move behind it to keep line numbers.
    body = stripped(text)
    blank_lines = "\n" * text.count("\n", 0, len(text) - len(body))
    declaration, end, rest = body.partition("?>") if body.startswith("<?xml") else ("", "", body)
    parser = etree.XMLParser(
        resolve_entities=False,
        no_network=True,
        load_dtd=False,
        huge_tree=False,
        remove_comments=True,
        remove_pis=True,
        strip_cdata=True,
        encoding="utf-8",
    )
    try:
        data = f"{declaration}{end}{blank_lines}{rest.rstrip()}".encode()
        if has_more_tags(data, _TAGS_MAX):
            raise too_many_names()
        root = etree.fromstring(data, parser)
    except etree.XMLSyntaxError as error:
        # Programs send one line, and get OpenNebula's exact message. People need the place.
        raise _malformed(error.msg if "\n" in text else "") from error
    except ValueError as error:
        raise _malformed() from error
    document: Any = root.getroottree().docinfo
    if document.doctype:
        raise _malformed("Remove the DOCTYPE" if "\n" in text else "")
    return root


def _vector(parent: etree._Element, notes: list[str]) -> Vector:
    """Convert an element's children to a vector.

    A repeated item keeps its first value, with a warning in ``notes`` if the values differ.
    """
    _refuse_unread(parent, has_value=False)
    items: dict[str, str] = {}
    for item in parent:
        name = normal_item_name(_name(item))
        value = _text(item)
        if items.setdefault(name, value) != value:
            notes.append(repeated_item(_name(parent), name))
    return Vector(items)


def _text(element: etree._Element) -> str:
    """Return an element's text. Raise ``TemplateError`` if it has children or other content."""
    if len(element):
        raise _malformed_at(element, f"{_name(element)} is in a vector, and cannot hold elements")
    _refuse_unread(element, has_value=True)
    return element.text or ""


def _name(element: etree._Element) -> str:
    """Return an element's tag without its namespace."""
    return str(element.tag).rpartition("}")[2]


def _refuse_unread(element: etree._Element, *, has_value: bool) -> None:
    """Raise ``TemplateError`` for stray text or XML attributes, which a template would drop.

    ``has_value`` allows text inside the element. Attributes with a namespace are tolerated, as is a
    ``type`` with a value in ``_TYPE_NOTES``.
    """
    if not has_value and stripped(element.text or ""):
        raise _malformed_at(element, f"{_name(element)} has text where elements are expected")
    if stripped(element.tail or ""):
        raise _malformed_at(element, f"the text after {_name(element)} belongs to no attribute")
    for key in map(str, element.attrib):
        if not key.startswith("{") and not (key == "type" and element.get(key) in _TYPE_NOTES):
            cause = f'the XML attribute "{key}" of {_name(element)} is not read; use an element'
            raise _malformed_at(element, cause)


def _malformed_at(element: etree._Element, cause: str) -> TemplateError:
    """Build the error for malformed XML, with the element's line number and the cause."""
    return _malformed(f"Line {element.sourceline}: {cause}")


def _malformed(cause: str = "") -> TemplateError:
    """Build OpenNebula's error for a malformed XML template, followed by ``cause``."""
    return TemplateError(f"{_MALFORMED_XML} {cause}".rstrip())
