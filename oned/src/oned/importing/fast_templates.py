"""Reads VMs and their history records as OpenNebula's daemon writes them, without an XML parser.

Without it, a VM of ``benchmarks.importing`` takes 20 % more CPU time.
Any other form, such as an indented one, is left to ``bodies``.
"""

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
"""The longest body that is read here, because the patterns need memory for each item."""


class Parts(NamedTuple):
    """A VM's templates, and the XML before and after them."""

    head: str
    spec: Template
    template: Template
    tail: str


def split(body: str, only: Container[str] | None = None) -> Parts | None:
    """Parse the TEMPLATE and USER_TEMPLATE in a VM's XML, and return them with the XML before and
    after.

    Return None if ``body`` is too long, or not exactly as the daemon writes it. If ``only`` is
    given, other attributes of TEMPLATE are skipped.
    """
    if len(body) > _LENGTH_MAX or body.count(_OPENING) != 1:
        return None
    start = body.index(_OPENING)
    spec, middle = _template(body, start + len(_OPENING), only)
    if not body.startswith(_BETWEEN, middle) or markup.is_text(body, start):
        return None
    template, end = _template(body, middle + len(_BETWEEN), None)
    if not body.startswith(_CLOSING, end):
        return None
    return Parts(body[:start], spec, template, body[end + len(_CLOSING) :])


def split_head(head: str) -> tuple[dict[str, str], str] | None:
    """Return the plain fields and the MONITORING XML of the VM in a history record.

    ``head`` is the record's XML before the templates. Return None if it needs an XML parser.
    """
    start = markup.find(head, "<VM>")
    end = markup.find(head, "<MONITORING", start) if start >= 0 else -1
    if end < 0 or "&" in (fields := head[start:end]) or "<!" in fields:
        return None
    sample = markup.element_at(head, end)
    return dict(_FIELD.findall(fields)), head[end : sample[1][3] if sample else end]


def record_pattern(tags: Iterable[str], optional: Container[str]) -> re.Pattern[str]:
    """Return a regex that matches the XML of a history record, up to its ``<VM>`` element or its
    end.

    The elements in ``tags`` must appear in that order, but those in ``optional`` may be missing.
    Each value is captured in a group named after its tag.
    """
    elements = (
        rf"(?:<{tag}>(?P<cdata_{tag}><!\[CDATA\[)?(?P<{tag}>[\w.:-]*)(?(cdata_{tag})\]\]>)</{tag}>)"
        + ("?" if tag in optional else "")
        for tag in tags
    )
    return re.compile(f"<HISTORY>{''.join(elements)}(?:<VM>|</HISTORY>)")


def _template(body: str, position: int, only: Container[str] | None) -> tuple[Template, int]:
    """Parse consecutive attributes from ``position``, and return them and the offset after them.

    If ``only`` is given, other attributes are skipped.
    """
    attributes = []
    while match := _ATTRIBUTE.match(body, position):
        position = match.end()
        name = match[1]
        if only is None or name in only:
            attributes.append(Attribute(name, _vector(match[3]) if match[3] else match[2]))
    return Template.stored(attributes), position


@lru_cache(maxsize=1024)
def _vector(items: str) -> Vector:
    """Parse the XML of a vector's items.

    Cached, since a VM's history repeats its disks and NICs.
    """
    return Vector.stored(dict(_ITEM.findall(items)))
