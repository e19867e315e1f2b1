"""``onezone manual``: prints or lists the pages of the installed manual. It needs no zone."""

import itertools
import sys
from collections.abc import Sequence
lazy import shutil

import click

from oned.cli.command import ResourceCommand, argument
from oned.cli.terminal import echo
from oned.cli.toolkit.resource import CommandError
lazy from oned.manual import attachments, outline, pages, plain_text

WIDEST = 100
"""Longer lines of prose are hard to read, however wide the terminal is."""


@click.command(cls=ResourceCommand, name="manual")
@argument("page", required=False, nargs=-1)
def manual(page: tuple[str, ...]) -> None:
    """Read the manual: a page, a section, or a list of the pages. No zone is needed.

    Give a page's name, or PAGE#section. Other words list the titles and headings that have them:
        onezone manual tls
        onezone manual restore backup

    In a page, [manual NAME] is a link: open it with 'onezone manual NAME'.
    """
    name, _, anchor = " ".join(page).partition("#")
    size = shutil.get_terminal_size()
    width = min(size.columns, WIDEST)
    if path := pages.find(name):
        text = _page(outline.parse(path), anchor, width)
    elif attachments.is_readable(name):
        text = _attachment(name, anchor, width)
    else:
        text = _listing(f"{name} {anchor}".split())
    if sys.stdout.isatty() and text.count("\n") >= size.lines - 1:
        click.echo_via_pager(text)
    else:
        echo(text)


def _attachment(name: str, anchor: str, width: int) -> str:
    """Return a linked file as it is, so that it can be saved. Markdown and folders are laid out."""
    file = attachments.installed()[name]
    if file.is_dir() or file.suffix == ".md":
        return _page(outline.parse_attachment(name), anchor, width)
    return file.read_text(encoding="utf-8").removesuffix("\n")


def _page(blocks: Sequence[outline.Element], anchor: str, width: int) -> str:
    """Return a page as text, or only its section ``anchor``.

    A server of another release may cite a section that this manual lacks. Then the whole page is
    returned, with a warning.
    """
    section = outline.section(blocks, anchor.lower()) if anchor else blocks
    if not section:
        echo(f"Warning: the page has no section '{anchor}', so all of it is shown.", err=True)
    return plain_text.render(section or blocks, width)


def _listing(words: Sequence[str]) -> str:
    """Return the names and headings that match ``words``, by folder.

    Raises:
        CommandError: nothing matches.
    """
    hits = pages.search(words)
    if not pages.paths():
        raise CommandError("The manual's pages are missing from this installation.")
    if not hits:
        raise CommandError(
            f"No page of the manual has '{' '.join(words)}'. Try other words, or list"
            " all pages with 'onezone manual'."
        )
    lines = []
    for folder, group in itertools.groupby(hits, key=lambda hit: pages.folder_of(hit[0])):
        lines.append(f"{folder}:")
        for path, anchor, heading in group:
            name = f"{pages.short_name(path)}#{anchor}".rstrip("#")
            lines.append(f"  {name:<34}  {'' if heading == name else heading}".rstrip())
        lines.append("")
    return "\n".join([*lines, "To read one, run: onezone manual NAME"])
