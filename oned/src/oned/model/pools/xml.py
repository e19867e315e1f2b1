"""Object bodies as OpenNebula writes them: one line, no declaration, no namespaces.

Bodies come from our own tables, so reading one only has to be fast and exact. Untrusted XML is
parsed in ``oned.template`` and ``oned.api.xmlrpc``.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from contextlib import suppress

from lxml import etree

from oned.model.pools import markup
from oned.template import Template

_PARSER = etree.XMLParser(
    resolve_entities=False,
    no_network=True,
    huge_tree=True,
    collect_ids=False,
    remove_comments=True,
    strip_cdata=False,
)

CUT = '<{} cut=""/>'
"""What ``split_templates`` leaves of a template."""


def escape(text: str) -> str:
    """``text`` as the content of an element."""
    return text.replace("&", "&amp;").replace("<", "&lt;").replace(">", "&gt;")


def cdata(text: str) -> str:
    """``text`` in CDATA; a ``]]>`` inside is split over two sections."""
    return f"<![CDATA[{text.replace(']]>', ']]]]><![CDATA[>')}]]>"


def printable(text: str, length: int = 4000) -> str:
    """The beginning of a text from a host, as a template's value can hold it."""
    kept = [char if char.isprintable() or char == "\n" else " " for char in text[:length]]
    return "".join(kept).replace("]]>", "]] >")


def leaves(body: str) -> dict[str, list[str]]:
    """The texts in a body by their paths: absolute, and from each element above them.

    Where two elements have the same short path, it stands for the first one.
    """
    found: dict[str, list[str]] = {}

    def visit(parent: etree._Element, above: str) -> None:
        for child in parent:
            path = f"{above}/{child.tag!s}"
            if len(child):
                visit(child, path)
            elif path in found:
                found[path].append(child.text or "")
            else:
                found[path] = texts = [child.text or ""]
                short = path[1:]
                while short := short.partition("/")[2]:
                    found.setdefault(short, texts)

    root = etree.fromstring(body, _PARSER)
    visit(root, f"/{root.tag!s}")
    return found


def ids(name: str, numbers: Iterable[int]) -> str:
    """A set of ids, ascending: ``<USERS><ID>0</ID>…</USERS>``."""
    inner = "".join([f"<ID>{number}</ID>" for number in sorted(numbers)])
    return f"<{name}>{inner}</{name}>"


def record(name: str, fields: Mapping[str, object], children: str = "") -> str:
    """An element with a child for each field, named in capitals, and then further children."""
    inner = [f"<{key.upper()}>{escape(str(it))}</{key.upper()}>" for key, it in fields.items()]
    return f"<{name}>{''.join(inner)}{children}</{name}>"


def split_templates(text: str) -> tuple[str, dict[str, str]]:
    """Replace each template whose tags occur only once by a marked, empty element."""
    contents = {}
    for name in ("USER_TEMPLATE", "TEMPLATE"):
        head, *others = text.split(f"<{name}>", 2)
        if len(others) == 1 and len(parts := others[0].split(f"</{name}>", 2)) == 2:  # noqa: PLR2004
            contents[name], text = parts[0], f"{head}{CUT.format(name)}{parts[1]}"
    return text, contents


def _parse_around_templates(text: str) -> tuple[etree._Element, dict[str, str]]:
    """Parse a body, but return its templates as text: most decisions never read them."""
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

        ``has_vm_templates``, or others that may be as large, which are then left unparsed.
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
        return self._children.get(name, ())

    def text(self, name: str, default: str = "") -> str:
        found = self._children.get(name)
        return (found[0].text or "") if found else default

    def integer(self, name: str, default: int = 0) -> int:
        found = self._children.get(name)
        return int(found[0].text or default) if found else default

    def integers(self, name: str) -> set[int]:
        """The numbers of an id set."""
        found = self._children.get(name)
        return {int(item.text or 0) for item in found[0]} if found else set()

    def fields(self, name: str) -> dict[str, str] | None:
        """Names and texts of the grandchildren in the first ``name``; None without one."""
        found = self._children.get(name)
        return {str(item.tag): item.text or "" for item in found[0]} if found else None

    def repeated(self, name: str) -> list[dict[str, str]]:
        """``fields`` of every ``name``."""
        return [
            {str(item.tag): item.text or "" for item in element}
            for element in self._children.get(name, ())
        ]

    def nested(self, name: str) -> list[dict[str, str]]:
        """Fields of every child of the first ``name``: ``SERVER_POOL`` and its servers."""
        found = self._children.get(name)
        if not found:
            return []
        return [{str(item.tag): item.text or "" for item in child} for child in found[0]]

    def template(self, name: str = "TEMPLATE") -> Template:
        """The attributes in ``name``, which are parsed when they are first read."""
        if content := self._templates.get(name):
            return Template.from_stored_xml(content)
        found = self._children.get(name)
        if not found or not len(found[0]):
            return Template()
        text = etree.tostring(found[0], encoding="unicode", with_tail=False)
        return Template.from_stored_xml(markup.content(text))
