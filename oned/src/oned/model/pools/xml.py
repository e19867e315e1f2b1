"""Renders and parses bodies, the stored XML of objects.

They have OpenNebula's format: one line, no declaration, no namespaces. A ``Body`` gives access to
the children of a parsed body's root by their tag.

Bodies come from our own tables, so reading one only has to be fast and exact. Untrusted XML is
parsed in ``oned.template`` and ``oned.api.xmlrpc``.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress

from lxml import etree

from oned.model.pools import markup
from oned.template import Template

_EDITING_PARSER = etree.XMLParser(resolve_entities=False, huge_tree=True, strip_cdata=False)
_PARSER = etree.XMLParser(
    resolve_entities=False,
    no_network=True,
    huge_tree=True,
    collect_ids=False,
    remove_comments=True,
    strip_cdata=False,
)
_OPENING = re.compile(r"<\w[^<>/]*+>")

CUT = '<{} cut=""/>'
"""The placeholder that ``split_templates`` leaves for a template."""

_BOTH_CUT = CUT.format("TEMPLATE") + CUT.format("USER_TEMPLATE")


def escape(text: str) -> str:
    """Escape ``&``, ``<`` and ``>``, for the content of an element."""
    return text.replace("&", "&amp;").replace("<", "&lt;").replace(">", "&gt;")


def leaf(tag: str, text: str) -> str:
    """Render an element whose content is the escaped ``text``."""
    is_plain = "&" not in text and "<" not in text and ">" not in text
    return f"<{tag}>{text if is_plain else escape(text)}</{tag}>"


def cdata(text: str) -> str:
    """Wrap ``text`` in CDATA. A ``]]>`` inside is split over two sections."""
    return f"<![CDATA[{text.replace(']]>', ']]]]><![CDATA[>')}]]>"


def text_range(body: str, span: markup.Span) -> tuple[int, int] | None:
    """Return the offsets of an element's stored text, inside its CDATA if it has that.

    Return None if the element has children.
    """
    _, start, end, _ = span
    if body.startswith("<![CDATA[", start) and body.endswith("]]>", start, end):
        return start + len("<![CDATA["), end - len("]]>")
    return None if "<" in body[start:end] else (start, end)


def leaf_ranges(body: str) -> Iterator[tuple[str, int, int]]:
    """Yield the name of each childless element, at any depth, and its ``text_range``."""
    for span in markup.descendants(body, _OPENING):
        if offsets := text_range(body, span):
            yield body[span[0] + 1 : span[1] - 1], *offsets


def printable(text: str, length: int = 4000) -> str:
    """Return the first ``length`` characters of a host's text, made safe for a template value.

    Unprintable characters other than newlines become spaces, and ``]]>`` is broken up.
    """
    kept = [char if char.isprintable() or char == "\n" else " " for char in text[:length]]
    return "".join(kept).replace("]]>", "]] >")


def leaves(body: str) -> dict[str, list[str]]:
    """Return the texts of all childless elements in a body, by path.

    Each list of texts appears under its absolute path, such as ``/VM/TEMPLATE/CPU``, and under the
    suffixes ``TEMPLATE/CPU`` and ``CPU``. If several paths end in the same suffix, the suffix has
    the texts of the first path only.
    """
    by_path: dict[str, list[str]] = {}

    def visit(parent: etree._Element, above: str) -> None:
        """Add the texts below ``parent``, whose path is ``above``, to the result, recursively."""
        for child in parent:
            path = f"{above}/{child.tag!s}"
            if len(child):
                visit(child, path)
            elif path in by_path:
                by_path[path].append(child.text or "")
            else:
                by_path[path] = texts = [child.text or ""]
                short = path[1:]
                while short := short.partition("/")[2]:
                    by_path.setdefault(short, texts)

    root = etree.fromstring(body, _PARSER)
    visit(root, f"/{root.tag!s}")
    return by_path


def masked(body: str, is_shown: Callable[[str, str], bool], mask: str) -> str:
    """Return a body with ``mask`` in place of each text that is not to be shown.

    ``is_shown`` gets the root's tag, and the path below it, such as ``TEMPLATE/CPU``.
    """
    root = etree.fromstring(body, _PARSER)

    def render(element: etree._Element, path: str) -> str:
        """Return the XML of the element at ``path``, which has a leading slash."""
        tag = str(element.tag)
        if len(element):
            inner = "".join([render(child, f"{path}/{child.tag!s}") for child in element])
            return f"<{tag}>{inner}</{tag}>"
        text = element.text or ""
        return leaf(tag, text and (text if is_shown(str(root.tag), path[1:]) else mask))

    return render(root, "")


def tree(body: str) -> etree._Element:
    """Parse a body for editing. Its CDATA sections are kept."""
    return etree.fromstring(body, _EDITING_PARSER)


def text_of(root: etree._Element) -> str:
    """Return the XML of an edited ``tree``."""
    return etree.tostring(root, encoding="unicode")


def ids(name: str, numbers: Iterable[int]) -> str:
    """Render IDs in ascending order, as in ``<USERS><ID>0</ID>…</USERS>``."""
    inner = "".join([f"<ID>{number}</ID>" for number in sorted(numbers)])
    return f"<{name}>{inner}</{name}>"


def record(name: str, fields: Mapping[str, object], children: str = "") -> str:
    """Render an element with a child for each field, named in capitals, and then ``children``."""
    inner = [
        f"<{key.upper()}>{escape(str(value))}</{key.upper()}>" for key, value in fields.items()
    ]
    return f"<{name}>{''.join(inner)}{children}</{name}>"


def split_templates(text: str) -> tuple[str, dict[str, str]]:
    """Cut TEMPLATE and USER_TEMPLATE out of a body, each only if its tags occur just once.

    Return the body with ``CUT`` placeholders, and the removed contents by tag.
    """
    # The usual order in a VM takes one pass over the text instead of four.
    match text.split("TEMPLATE>", 5):
        case head, spec, "<USER_", user, tail if (head[-1:], spec[-2:], user[-7:]) == (
            "<",
            "</",
            "</USER_",
        ):
            return f"{head[:-1]}{_BOTH_CUT}{tail}", {
                "USER_TEMPLATE": user[:-7],
                "TEMPLATE": spec[:-2],
            }
        case _:
            contents = {}
    for name in ("USER_TEMPLATE", "TEMPLATE"):
        head, *others = text.split(f"<{name}>", 2)
        if len(others) == 1 and len(parts := others[0].split(f"</{name}>", 2)) == 2:  # noqa: PLR2004
            contents[name], text = parts[0], f"{head}{CUT.format(name)}{parts[1]}"
    return text, contents


def _parse_around_templates(text: str) -> tuple[etree._Element, dict[str, str]]:
    """Parse a body except for its templates, which most calls never read.

    Return the root, and the templates' unparsed contents by tag. If they cannot be cut out safely,
    everything is parsed, and the dictionary is empty.
    """
    rest, contents = split_templates(text)
    with suppress(etree.XMLSyntaxError):
        root = etree.fromstring(rest, _PARSER)
        # Otherwise the tags were part of a user's text, or of a nested element.
        if all(root.find(f"{name}[@cut]") is not None for name in contents):
            return root, contents
    return etree.fromstring(text, _PARSER), {}


class Body:
    """The children of a parsed body's root, by name. A missing one reads as empty."""

    __slots__ = ("_children", "_templates")

    def __init__(self, text: str, *, has_vm_templates: bool = False) -> None:
        """Parse ``text``; raise ``ValueError`` if it is not XML.

        Set ``has_vm_templates`` if the templates may be as large as a VM's. They are then left
        unparsed until they are read.
        """
        try:
            root, self._templates = (
                _parse_around_templates(text)
                if has_vm_templates
                else (etree.fromstring(text, _PARSER), {})
            )
        except etree.XMLSyntaxError as error:
            raise ValueError(f"body is not XML: {error}") from error
        self._children: dict[str, list[etree._Element]] = {}
        for child in root:
            self._children.setdefault(str(child.tag), []).append(child)

    def other_than(self, known: frozenset[str]) -> str:
        """Return the XML of the children whose names are not in ``known``."""
        if known.issuperset(self._children):
            return ""
        return "".join(
            etree.tostring(child, encoding="unicode", with_tail=False)
            for name, children in self._children.items()
            if name not in known
            for child in children
        )

    def elements(self, name: str) -> Iterable[etree._Element]:
        """Return the root's children with the tag ``name``."""
        return self._children.get(name, ())

    def text(self, name: str, default: str = "") -> str:
        """Return the text of the first child ``name``, or ``default`` if there is no such child."""
        children = self._children.get(name)
        return (children[0].text or "") if children else default

    def integer(self, name: str, default: int = 0) -> int:
        """Return the first child ``name`` as an integer; ``default`` if missing or empty."""
        children = self._children.get(name)
        return int(children[0].text or default) if children else default

    def integers(self, name: str) -> set[int]:
        """Return the numbers that the first child ``name`` lists, as in ``<ID>`` elements."""
        children = self._children.get(name)
        return {int(item.text or 0) for item in children[0]} if children else set()

    def fields(self, name: str) -> dict[str, str] | None:
        """Return the texts inside the first child ``name``, by tag; None if it is missing."""
        children = self._children.get(name)
        return {str(item.tag): item.text or "" for item in children[0]} if children else None

    def repeated(self, name: str) -> list[dict[str, str]]:
        """Return a dictionary of texts by tag for each child called ``name``."""
        return [
            {str(item.tag): item.text or "" for item in element}
            for element in self._children.get(name, ())
        ]

    def nested(self, name: str) -> list[dict[str, str]]:
        """Return a dictionary of texts by tag for each element inside the first child ``name``.

        For example, ``SERVER_POOL`` gives one dictionary for each server.
        """
        children = self._children.get(name)
        if not children:
            return []
        return [{str(item.tag): item.text or "" for item in child} for child in children[0]]

    def template(self, name: str = "TEMPLATE") -> Template:
        """Return the child ``name`` as a lazily parsed ``Template``; empty if it is missing."""
        if content := self._templates.get(name):
            return Template.from_stored_xml(content)
        children = self._children.get(name)
        if not children or not len(children[0]):
            return Template()
        text = etree.tostring(children[0], encoding="unicode", with_tail=False)
        return Template.from_stored_xml(markup.content(text))
