"""An extension that makes Zensical read pages as GitHub does. It runs in Zensical's environment.

Zensical's parser, Python-Markdown, differs from CommonMark in nested lists, escapes, tables and
anchors. So markdown-it renders each page, and Python-Markdown sees only the headings, from which it
builds the table of contents.
"""

import re
from collections import Counter
from html import unescape
from typing import Any

from markdown import Extension, Markdown
from markdown.preprocessors import Preprocessor
from markdown_it import MarkdownIt
from pygments import highlight
from pygments.formatters import HtmlFormatter
from pygments.lexers import TextLexer, get_lexer_by_name
from pygments.util import ClassNotFound

_HEADING = re.compile(r"^<h([1-6])>(.*)</h\1>$", re.MULTILINE)
_TAG = re.compile(r"<[^>]*>")
_FORMATTER = HtmlFormatter(wrapcode=True)
_PRIORITY = 29
"""After the preprocessor for whitespace (30), and before all others."""


def _render_code(_renderer: Any, tokens: Any, index: int, *_: Any) -> str:
    """Return the highlighted HTML of the code block ``tokens[index]``."""
    try:
        lexer = get_lexer_by_name(tokens[index].info.strip())
    except ClassNotFound:
        lexer = TextLexer()
    return str(highlight(tokens[index].content, lexer, _FORMATTER))


_PARSER = MarkdownIt("commonmark").enable(["table", "strikethrough"])
_PARSER.add_render_rule("fence", _render_code)
_PARSER.add_render_rule("code_block", _render_code)


class _Renderer(Preprocessor):
    def run(self, lines: list[str]) -> list[str]:
        """Return the page's headings with GitHub's anchors, between placeholders for its HTML."""
        stash = self.md.htmlStash.store
        preamble, *parts = _HEADING.split(_PARSER.render("\n".join(lines)))
        blocks = [stash(preamble.strip())] if preamble.strip() else []
        repeats: Counter[str] = Counter()
        for level, title, body in zip(parts[::3], parts[1::3], parts[2::3], strict=True):
            slug = re.sub(r"[^\w\- ]", "", unescape(_TAG.sub("", title))).lower().replace(" ", "-")
            anchor = f"{slug}-{repeats[slug]}" if repeats[slug] else slug
            repeats[slug] += 1
            blocks.append(f"{'#' * int(level)} {stash(title)} {{#{anchor}}}")
            if body.strip():
                blocks.append(stash(body.strip()))
        return "\n\n".join(blocks).split("\n")


class CommonMark(Extension):
    def extendMarkdown(self, md: Markdown) -> None:  # noqa: N802
        md.preprocessors.register(_Renderer(md), "commonmark", _PRIORITY)
