"""Parses a page of the manual into a tree of elements.

The tree has only the tags that Markdown's own syntax produces. Comments are left out, and any other
HTML but ``<br>`` and ``<img>`` is text. So is a link that leads to no installed page, attachment or
website. A picture that is not installed is replaced by its description.
"""

import re
from collections.abc import Iterator, Sequence
from typing import NamedTuple
from urllib.parse import unquote

from markdown_it import MarkdownIt
from markdown_it.tree import SyntaxTreeNode

from oned.manual import attachments, pages

HEADINGS = ("h1", "h2", "h3", "h4", "h5", "h6")

_ATTRIBUTE = re.compile(r'(\w+)="([^"]*)"')


class Element(NamedTuple):
    """An HTML element.

    Attributes:
        attributes: ``anchor`` of a heading, ``start`` of a numbered list, and of a link either
            ``href``, or ``section`` and a ``page`` or an attachment's name as ``file``. A picture
            has ``file``, ``alt`` and perhaps ``width``.
    """

    tag: str
    attributes: dict[str, str]
    children: list[Element | str]


def parse(path: str) -> list[Element]:
    """Return the blocks of the page at ``path``."""
    return parse_text(pages.read(path), path)


def parse_text(markdown: str, path: str) -> list[Element]:
    """Return the blocks of ``markdown``, whose links are relative to the page at ``path``."""
    return _parse(markdown, f"docs/{path}.md")


def parse_attachment(name: str) -> list[Element]:
    """Return the blocks that show an attached text file or folder, with a title first."""
    return _parse(attachments.as_markdown(name), name)


def _parse(markdown: str, source: str) -> list[Element]:
    """Return the blocks of ``markdown``, whose file has the path ``source`` in the repository."""
    root = SyntaxTreeNode(MarkdownIt("commonmark").enable("table").parse(markdown))
    blocks = [block for block in _convert(root, source) if isinstance(block, Element)]
    headings = [block for block in blocks if block.tag in HEADINGS]
    for heading, anchor in zip(headings, pages.anchors(map(text_of, headings)), strict=True):
        heading.attributes["anchor"] = anchor
    return blocks


def section(blocks: Sequence[Element], anchor: str) -> list[Element]:
    """Return the heading with ``anchor`` and all blocks under it, or nothing if there is none."""
    kept: list[Element] = []
    for block in blocks:
        if kept and block.tag in HEADINGS and block.tag <= kept[0].tag:
            break
        if kept or block.attributes.get("anchor") == anchor:
            kept.append(block)
    return kept


def text_of(node: Element | str) -> str:
    """Return the text in a node, without any markup."""
    return node if isinstance(node, str) else "".join(map(text_of, node.children))


def _convert(parent: SyntaxTreeNode, source: str) -> Iterator[Element | str]:
    """Yield the elements and texts for the children of ``parent``."""
    for node in parent.children:
        children = list(_convert(node, source))
        match node.type:
            case "text":
                yield node.content
            case "softbreak" | "hardbreak":
                yield " "
            case "html_inline" if node.content == "<br>":
                yield from (" ", Element("br", {}, []))
            case "code_inline":
                yield Element("code", {}, [node.content])
            case "fence" | "code_block":
                yield Element("pre", {}, [node.content.rstrip("\n")])
            case "html_block" | "html_inline":
                yield from _from_html(node, source)
            case "image":
                alt = "".join(map(text_of, children))
                yield _picture({"src": str(node.attrs["src"]), "alt": alt}, source)
            case "link" if target := _target(str(node.attrs["href"]), source):
                yield Element("a", target, children)
            case "link" | "inline":
                yield from children
            case "ordered_list":
                yield Element("ol", {"start": str(node.attrs.get("start", 1))}, children)
            case _:
                yield Element(node.tag, {}, children)


def _from_html(node: SyntaxTreeNode, source: str) -> Iterator[Element | str]:
    """Yield the picture for an ``<img>``, nothing for a comment, and any other HTML as text."""
    html = node.content.strip()
    part = _picture(dict(_ATTRIBUTE.findall(html)), source) if html.startswith("<img ") else html
    if part and not html.startswith("<!--"):
        yield part if node.type == "html_inline" else Element("p", {}, [part])


def _picture(given: dict[str, str], source: str) -> Element | str:
    """Return a picture with these HTML attributes, or its description if it is not installed."""
    name = attachments.resolve(given.get("src", ""), source)
    kept: dict[str, str] = {key: given[key] for key in ("alt", "width") if key in given}
    is_installed = attachments.is_picture(name)
    return Element("img", {"file": name, **kept}, []) if is_installed else kept.get("alt", "")


def _target(href: str, source: str) -> dict[str, str]:
    """Return the attributes of a link in the file ``source``; none if it cannot be followed."""
    if href.startswith(("https://", "http://")):
        return {"href": href}
    file, _, anchor = unquote(href).partition("#")
    name = attachments.resolve(file, source) if file else source
    path = name.removeprefix("docs/").removesuffix(".md")
    for page in (path, f"{path}/README"):
        if name.startswith("docs/") and pages.find(page) == page:
            return {"page": page, "section": anchor}
    return {"file": name, "section": anchor} if attachments.is_readable(name) else {}
