"""Prints the output of ``show`` commands: the sections that a program declares for an object."""

import re
from collections.abc import Iterable, Iterator
from typing import cast

import click
lazy from lxml.etree import _Element

from oned.base.printable import one_line
from oned.cli.client import ClientError
from oned.cli.declare.program import Section
from oned.cli.declare.values import number
from oned.cli.terminal import echo
from oned.cli.toolkit.documents import shown_as_template
from oned.cli.toolkit.resource import Resource
from oned.cli.toolkit.tables import Table
lazy from oned.cli.toolkit.session import Session

_TITLE_WIDTH = 80
_METHOD_SECONDS = 3.0
"""A section's own method may need a leader. ``show`` must stay useful when there is none."""

_HINT_SECONDS = 1.0


def print_sections(session: Session, found: _Element, sections: Iterable[Section]) -> None:
    """Print the sections for the object whose XML is ``found``.

    Sections may make further API calls, and append lists of other objects to ``found``. The first
    title is underlined on a terminal.
    """
    is_first = True
    for section, document in _documents(session, found, sections):
        for subject in document.findall(section.each or "."):
            find = section.rows
            rows = list(find(subject) if callable(find) else subject.iterfind(find or "_"))
            if section.optional and not rows:
                continue
            if section.beside and (rows or section.facts):
                tag, path = section.beside_by
                ids = sorted(
                    {it.text for it in cast("list[_Element]", found.xpath(path)) if it.text}
                )
                if ids:
                    found.append(session.pool(Resource(section.beside), **{tag: ids}))
            if not is_first:
                echo("\n" * section.apart, nl=False)
            if section.title:
                click.secho(_title(section, subject), bold=True, underline=is_first)
            is_first = False
            _print_content(section, subject, rows)
            if section.lists_vms and (rows or section.keeps_header):
                _print_vms(session, rows)


def _documents(
    session: Session, found: _Element, sections: Iterable[Section]
) -> Iterator[tuple[Section, _Element]]:
    """Yield each section with the XML that it displays.

    That is the object's XML, ``found``, unless the section names an API method, whose answer is
    then fetched. Such a section is skipped if its ``when`` test rejects the object. If a call
    fails, a warning is printed, and that section and all later ones with a method are skipped.
    """
    has_failed = False
    for section in sections:
        if not section.method:
            yield section, found
        elif not has_failed and (section.when is None or section.when(found)):
            try:
                given = number(found, "ID"), *section.arguments
                yield section, session.within(_METHOD_SECONDS).document(section.method, *given)
            except ClientError as error:
                has_failed = True
                echo(
                    f"\nLeft out the answer of {section.method}: {error}\n"
                    f"Check that the zone has a leader: onezone show {_zone(session)}",
                    err=True,
                )


def _zone(session: Session) -> str:
    """Fetch the zone's ID for a suggested command line. Return "ZONE" if the call fails."""
    try:
        return str(session.within(_HINT_SECONDS).zone_id())
    except ClientError:
        return "ZONE"


def _title(section: Section, subject: _Element) -> str:
    """Return the section's padded title, with each ``{TAG}`` filled in from ``subject``."""
    title = re.sub(r"\{(\w+)\}", lambda tag: subject.findtext(tag[1]) or "", section.title)
    return one_line(title).ljust(_TITLE_WIDTH)


def _print_content(section: Section, subject: _Element, rows: list[_Element]) -> None:
    """Print a section's ``name: value`` lines, table, template and free text."""
    for name, value in section.facts:
        shown = value(subject)
        if shown is not None:
            indented = shown.rstrip("\n").replace("\n", "\n  " + " " * section.width)
            echo(f"{name:<{section.width}}: {indented.ljust(section.padding)}")
    # Without a title, the table's header serves as one, even if there are no rows.
    if section.columns and (rows or not section.title):
        echo(("\n" if section.facts else "") + Table(section.columns).render(rows))
    if section.template:
        echo(shown_as_template(subject, section.template, section.hidden))
    if section.text:
        echo(section.text(subject).rstrip("\n"))


def _print_vms(session: Session, rows: list[_Element]) -> None:
    """Fetch the VMs whose IDs are in ``rows``, and print them with the columns of ``onevm
    list``.
    """
    ids = ",".join(row.text or "" for row in rows)
    vms = list(session.document("one.vmpool.infoset", ids, False)) if ids else []
    echo(f"\n{Table(Resource('vm').program.columns).render(vms)}")
