"""Reads the templates of a VM as OpenNebula's daemon writes them, without an XML parser.

Without it and the patterns in ``steps.history``, a VM of ``benchmarks.importing`` takes 13 % more
CPU time. Any other form, such as an indented one, is left to ``bodies``.
"""

from __future__ import annotations

import re
from collections.abc import Container
from functools import lru_cache
from typing import NamedTuple

from oned.template import Attribute, Template, Vector

_NAME = "[A-Z_][A-Z0-9_]*"
_RUN = r"[^\]\x00-\x08\x0b-\x1f\ufffe\uffff]*"  # XML forbids these, or changes them.
_TEXT = rf"{_RUN}(?:\](?!\]>){_RUN})*"
_ATTRIBUTE = re.compile(
    rf"<({_NAME})>(?:<!\[CDATA\[({_TEXT})\]\]>|((?:<({_NAME})><!\[CDATA\[{_TEXT}\]\]></\4>)+))</\1>"
)
_ITEM = re.compile(r"<(\w+)><!\[CDATA\[(.*?)\]\]></\w+>", re.DOTALL)
_OPENING, _BETWEEN, _CLOSING = "<TEMPLATE>", "</TEMPLATE><USER_TEMPLATE>", "</USER_TEMPLATE>"
_LENGTH_MAX = 128 << 10
"""The patterns need memory for each item."""


class Parts(NamedTuple):
    """A VM's templates, and the XML before and after them."""

    head: str
    spec: Template
    template: Template
    tail: str


def split(body: str, only: Container[str] | None = None) -> Parts | None:
    """Split a body that holds one VM, or return None. ``only`` names the attributes to read."""
    if len(body) > _LENGTH_MAX or body.count(_OPENING) != 1:
        return None
    start = body.index(_OPENING)
    spec, middle = _template(body, start + len(_OPENING), only)
    if not body.startswith(_BETWEEN, middle):
        return None
    template, end = _template(body, middle + len(_BETWEEN), only)
    if not body.startswith(_CLOSING, end):
        return None
    return Parts(body[:start], spec, template, body[end + len(_CLOSING) :])


def _template(body: str, position: int, only: Container[str] | None) -> tuple[Template, int]:
    attributes = []
    while found := _ATTRIBUTE.match(body, position):
        position, name = found.end(), found[1]
        if only is None or name in only:
            attributes.append(Attribute(name, _vector(found[3]) if found[3] else found[2]))
    return Template.stored(attributes), position


@lru_cache(maxsize=1024)
def _vector(items: str) -> Vector:
    """A VM's history repeats its disks and NICs."""
    return Vector.stored(dict(_ITEM.findall(items)))
