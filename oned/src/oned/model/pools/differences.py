"""Compares two versions of a stored body without parsing them, since every write is compared.

The end of a CDATA section is always followed by markup, whatever users write. So a comparison can
begin and end at any such place.
"""

import re
from collections.abc import Sequence

from oned.model.pools import markup

_CLOSE = "]]>"
_TAG_LENGTH = len("<TEMPLATE>")
_SECTION = r"<!\[CDATA\[[^\]]*+(?:\](?!\]>)[^\]]*+)*+\]\]>"
_ITEM = rf"<[^/>]++(?:>(?:{_SECTION}|[^<]++)*+(?:</[^>]++>|\Z)|/>)"
_ATTRIBUTE = re.compile(
    rf"<([^/>!]++)(>(?:{_SECTION}|{_ITEM}|</\1><\1>|[^<]++)*+(?:</\1>|\Z)|/>)|\s++|(?s:.+)"
)
"""An attribute's name, and the rest of it and its repetitions. Other text gives empty groups."""
_VECTOR_TAG = re.compile(r"\]\]></[^>]++><(?:/([^>]++)>|[^>]++><[^!])")
"""The start or end tag of a vector, after a value. Only an end tag's name is captured."""
_FIRST_VALUE = re.compile(r"<(\w++)><!")
_USED = re.compile(r"_USED><!\[CDATA\[[^\]]*+")
_SHORT = 256
"""Templates up to this length are not worth narrowing down."""
_STEP_MIN = 16
"""The precision, in characters, of the binary search for the equal ends of two templates."""


def of_bodies(old: str, new: str, templates: Sequence[str]) -> tuple[bool, list[str]]:
    """Compare two bodies of an object. ``templates`` has its templates' tags, TEMPLATE first.

    Returns:
        Whether they are equal up to the first template, and the names of the attributes that were
        added, changed or removed.
    """
    start = old.find("<TEMPLATE>")
    if "!" in old[:start]:  # That may be a user's text, in a CDATA section.
        start = markup.find(old, "<TEMPLATE>")
    inner = start + _TAG_LENGTH
    is_head_equal = start > 0 and old[:inner] == new[:inner]
    if is_head_equal and (name := _only_first_value(old, new, inner)):
        return True, [name]
    end = old.rfind(f"</{templates[-1]}>")
    new_start = start if is_head_equal else markup.find(new, "<TEMPLATE>")
    if 0 < start < end and new.startswith(old[start : end + len("</")], new_start):
        return is_head_equal, []
    names = []
    old_contents = _contents(old, templates, start)
    for before, after in zip(old_contents, _contents(new, templates, new_start), strict=True):
        if before != after:
            names += _changed_attributes(before, after)
    return is_head_equal, [*dict.fromkeys(names)]


def _only_first_value(old: str, new: str, at: int) -> str:
    """Return the name of the attribute at ``at`` if only its value differs, and otherwise "".

    The bodies must be equal before ``at``. Documents mostly have one long value.
    """
    value = _FIRST_VALUE.match(old, at)
    if not (value and new.startswith(value[0], at)):
        return ""
    # The search for a single character skips a long value much more quickly.
    old_end = old.find(_CLOSE, old.find("]", at))
    is_rest_equal = old[old_end:] == new[new.find(_CLOSE, new.find("]", at)) :]
    return value[1] if is_rest_equal and old != new else ""


def _contents(body: str, templates: Sequence[str], at: int) -> list[str]:
    """Return the content of each template; "" for a missing one. The first is at ``at``, or -1."""
    contents: list[str] = []
    end = 0
    for tag in templates:
        if contents:
            at = markup.find(body, f"<{tag}>", end)
        start = end
        if at > 0 and body.endswith(closing := f"</{tag}>", 0, root_end := body.rfind("<")):
            start, end = at + len(closing) - 1, root_end - len(closing)
        elif at > 0 and (element := markup.element_at(body, at)):
            _, start, end, _ = element[1]
        contents.append(body[start:end])
    return contents


def _changed_attributes(old: str, new: str) -> list[str]:
    """Return the names that differ between the contents of two templates."""
    if len(old) > _SHORT:
        old, new = _narrowed(old, new)
    before = dict(_ATTRIBUTE.findall(old))
    after = dict(_ATTRIBUTE.findall(new))
    return [name for name in after | before if name and before.get(name) != after.get(name)]


def _narrowed(old: str, new: str) -> tuple[str, str]:
    """Return two templates' contents without most of their equal first and last values.

    If the rest begins inside a vector, it gets that vector's start tag. It may lack end tags.
    """
    length = len(old)
    shorter = min(length, len(new))
    prefix = suffix = 0
    step = shorter
    while (step := step // 2) >= _STEP_MIN:
        if new.startswith(old[prefix : prefix + step], prefix):
            prefix += step
    step = shorter - prefix
    while (step := step // 2) >= _STEP_MIN:
        if new.endswith(old[length - suffix - step : length - suffix], 0, len(new) - suffix):
            suffix += step
    start = 0
    opening = ""
    if (last_equal := old.rfind("]]></", 0, prefix)) >= 0:
        start = old.index(">", last_equal + len(_CLOSE)) + 1
        may_have_vector = old.count("></", last_equal) > old.count("]]></", last_equal)
        if may_have_vector and (vector := _VECTOR_TAG.search(old, last_equal)) and vector[1]:
            opening = f"<{vector[1]}>"
    first_equal = old.find("]]></", length - suffix)
    end = length if first_equal < 0 else first_equal + len(_CLOSE)
    return opening + old[start:end], opening + new[start : end + len(new) - length]


def without_usage(quotas: str) -> str:
    """Return a stored body of quotas without the amounts that are in use. It has no user's text."""
    limits, has_usage, _ = quotas.partition("<USAGE>")
    return _USED.sub("_USED><![CDATA[", limits) + ("</QUOTAS>" if has_usage else "")
