"""Reads VMs and their history records as OpenNebula's daemon writes them, without an XML parser.

Without it, a VM of ``benchmarks.importing`` takes 20 % more CPU time.
Any other form, such as an indented one, is left to ``bodies``.
"""

from __future__ import annotations

import re
from collections.abc import Container, Iterable
from functools import lru_cache
from typing import NamedTuple

from oned.model.pools import markup
from oned.template import Attribute, Template, Vector

_NAME = "[A-Z_][A-Z0-9_]*"
_RUN = r"[^\]\x00-\x08\x0b-\x1f\ufffe\uffff]*"  # XML forbids these, or changes them.
_TEXT = rf"{_RUN}(?:\](?!\]>){_RUN})*"
_ATTRIBUTE = re.compile(
    rf"<({_NAME})>(?:<!\[CDATA\[({_TEXT})\]\]>|((?:<({_NAME})><!\[CDATA\[{_TEXT}\]\]></\4>)+))</\1>"
)
_ITEM = re.compile(r"<(\w+)><!\[CDATA\[(.*?)\]\]></\w+>", re.DOTALL)
_FIELD = re.compile(r"<(\w+)>([^<]*)</")
_OPENING = "<TEMPLATE>"
_BETWEEN = "</TEMPLATE><USER_TEMPLATE>"
_CLOSING = "</USER_TEMPLATE>"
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
    if not body.startswith(_BETWEEN, middle) or markup.is_text(body, start):
        return None
    template, end = _template(body, middle + len(_BETWEEN), only)
    if not body.startswith(_CLOSING, end):
        return None
    return Parts(body[:start], spec, template, body[end + len(_CLOSING) :])


def split_head(head: str) -> tuple[dict[str, str], str] | None:
    """Return the texts in the head of a history record's VM, and its element MONITORING."""
    start = markup.find(head, "<VM>")
    end = markup.find(head, "<MONITORING", start) if start >= 0 else -1
    if end < 0 or "&" in (own := head[start:end]) or "<!" in own:
        return None
    sample = markup.element_at(head, end)
    return dict(_FIELD.findall(own)), head[end : sample[1][3] if sample else end]


def record_pattern(tags: Iterable[str], optional: Container[str]) -> re.Pattern[str]:
    """Match a history record up to its VM, with a named group for each element."""
    elements = (
        rf"(?:<{tag}>(?P<cdata_{tag}><!\[CDATA\[)?(?P<{tag}>[\w.:-]*)(?(cdata_{tag})\]\]>)</{tag}>)"
        + ("?" if tag in optional else "")
        for tag in tags
    )
    return re.compile(f"<HISTORY>{''.join(elements)}(?:<VM>|</HISTORY>)")


def _template(body: str, position: int, only: Container[str] | None) -> tuple[Template, int]:
    attributes = []
    while found := _ATTRIBUTE.match(body, position):
        position = found.end()
        name = found[1]
        if only is None or name in only:
            attributes.append(Attribute(name, _vector(found[3]) if found[3] else found[2]))
    return Template.stored(attributes), position


@lru_cache(maxsize=1024)
def _vector(items: str) -> Vector:
    """A VM's history repeats its disks and NICs."""
    return Vector.stored(dict(_ITEM.findall(items)))
