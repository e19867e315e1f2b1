"""Parses a page of the manual into a tree of elements.

The tree has only the tags that Markdown's own syntax produces. Comments and pictures are left out,
and any other HTML but ``<br>`` is text. So is a link that leads to no installed page or website.
"""

import posixpath
import re
from collections.abc import Iterator, Sequence
from typing import NamedTuple
from urllib.parse import unquote

from markdown_it import MarkdownIt
from markdown_it.tree import SyntaxTreeNode

from oned.manual import pages

HEADINGS = ("h1", "h2", "h3", "h4", "h5", "h6")

_OMITTED_HTML = re.compile(r"<!--|<img ")


class Element(NamedTuple):
    """An HTML element.

    Attributes:
        attributes: ``anchor`` of a heading, ``start`` of a numbered list, and of a link either
            ``href``, or ``page`` and ``section``.
    """

    tag: str
    attributes: dict[str, str]
    children: list[Element | str]


def parse(path: str) -> list[Element]:
    """Return the blocks of the page at ``path``."""
    return parse_text(pages.read(path), path)


def parse_text(markdown: str, path: str) -> list[Element]:
    """Return the blocks of ``markdown``, whose links are relative to the page at ``path``."""
    root = SyntaxTreeNode(MarkdownIt("commonmark").enable("table").parse(markdown))
    blocks = [block for block in _convert(root, path) if isinstance(block, Element)]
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


def _convert(parent: SyntaxTreeNode, path: str) -> Iterator[Element | str]:
    """Yield the elements and texts for the children of ``parent``."""
    for node in parent.children:
        children = list(_convert(node, path))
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
            case "html_block" | "html_inline" if not _OMITTED_HTML.match(node.content.lstrip()):
                yield node.content if node.type == "html_inline" else _paragraph(node.content)
            case "html_block" | "html_inline":
                pass
            case "link" if target := _target(str(node.attrs["href"]), path):
                yield Element("a", target, children)
            case "link" | "image" | "inline":
                yield from children
            case "ordered_list":
                yield Element("ol", {"start": str(node.attrs.get("start", 1))}, children)
            case _:
                yield Element(node.tag, {}, children)


def _paragraph(text: str) -> Element:
    return Element("p", {}, [text.strip()])


def _target(href: str, path: str) -> dict[str, str]:
    """Return the attributes of a link on the page at ``path``; none if it cannot be followed."""
    if href.startswith(("https://", "http://")):
        return {"href": href}
    file, _, anchor = unquote(href).partition("#")
    target = posixpath.normpath(posixpath.join(posixpath.dirname(path), file)) if file else path
    target = target.removesuffix(".md")
    for page in (target, f"{target}/README"):
        if pages.find(page) == page:
            return {"page": page, "section": anchor}
    return {}
