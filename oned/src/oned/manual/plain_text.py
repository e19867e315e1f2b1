"""Lays out a page of the manual for a terminal.

Prose is wrapped, and code never is. A link is followed by the name that opens its target.
"""

import re
import textwrap
from collections.abc import Iterable, Sequence

from oned.manual import pages
from oned.manual.outline import HEADINGS, Element

_UNBROKEN = "\N{NO-BREAK SPACE}"
"""Stands for a space in a command or a reference until its paragraph is wrapped."""
_NARROWEST = 20


def render(blocks: Iterable[Element | str], width: int) -> str:
    """Return ``blocks`` as text, with prose in lines of at most ``width`` characters."""
    texts = (_block(block, max(width, _NARROWEST)) for block in blocks)
    return "\n\n".join(text for text in texts if text)


def _block(block: Element | str, width: int) -> str:
    if isinstance(block, str) or block.tag == "p":
        return _wrapped(_inline(block), width)
    if block.tag in HEADINGS:
        return f"{'#' * int(block.tag[1])} {_inline(block)}".replace(_UNBROKEN, " ")
    match block.tag:
        case "pre":
            return textwrap.indent(str(block.children[0]), "    ")
        case "ul" | "ol":
            return _list(block, width)
        case "table":
            rows = [row for part in _elements(block) for row in _elements(part)]
            return _table([[_inline(cell) for cell in row.children] for row in rows], width)
        case _:
            return textwrap.indent(render(block.children, width - 2), "  ")


def _elements(parent: Element) -> list[Element]:
    return [child for child in parent.children if isinstance(child, Element)]


def _list(block: Element, width: int) -> str:
    items = []
    for number, item in enumerate(_elements(block), int(block.attributes.get("start", 1))):
        marker = f"{number}. " if block.tag == "ol" else "- "
        text = textwrap.indent(render(item.children, width - len(marker)), " " * len(marker))
        items.append(marker + text[len(marker) :])
    return ("\n\n" if any("\n\n" in item for item in items) else "\n").join(items)


def _table(rows: Sequence[Sequence[str]], width: int) -> str:
    """Return a table in columns if they fit, and otherwise one paragraph for each row."""
    head, *body = rows
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    if sum(widths) + 2 * (len(widths) - 1) <= width:
        ruled = [head, ["-" * size for size in widths], *body]
        lines = ("  ".join(map(str.ljust, row, widths, strict=False)).rstrip() for row in ruled)
        return "\n".join(lines).replace(_UNBROKEN, " ")
    records = []
    for first, *cells in body:
        labelled = zip(head[1:], cells, strict=True)
        fields = [f"{label}: {cell}" if label else cell for label, cell in labelled if cell]
        details = (textwrap.indent(_wrapped(field, width - 4), "    ") for field in fields)
        records.append("\n".join([_wrapped(first, width), *details]))
    return "\n\n".join(records)


def _inline(node: Element | str) -> str:
    if isinstance(node, str):
        return node
    text = "".join(map(_inline, node.children))
    if node.tag == "code":
        return f"`{text.replace(' ', _UNBROKEN)}`"
    if href := node.attributes.get("href"):
        return text if text == href else f"{text} <{href}>"
    if node.tag == "img":
        return f"[Picture: {node.attributes.get('alt', '')}]"
    if node.tag == "a":
        target = node.attributes.get("file") or pages.short_name(node.attributes["page"])
        name = f"{target}#{node.attributes['section']}".rstrip("#")
        return f"{text} [manual{_UNBROKEN}{name}]"
    return text


def _wrapped(text: str, width: int) -> str:
    single_spaced = re.sub(" +", " ", text.strip())
    lines = textwrap.fill(single_spaced, width, break_long_words=False, break_on_hyphens=False)
    return lines.replace(_UNBROKEN, " ")
