"""Tables of objects, as OpenNebula's ``list`` commands print them.

Columns have a fixed size, are joined by one blank and cut to their size; on a terminal some share
what is left of its width. A column grows rather than cut an ID or an IP address, which would
name another object. A user's file may lay them out otherwise, see ``layouts``.
"""

import functools
import re
import sys
import time
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, fields
from typing import Any
lazy import csv
lazy import io
lazy import shutil
lazy import subprocess

import click

from oned.base.spreadsheets import without_formula
from oned.cli.declare.program import Column
from oned.cli.declare.values import figure
from oned.cli.toolkit import filters
from oned.cli.toolkit.resource import CommandError, program_from
lazy from oned.base.printable import one_line

_STATES = "STAT"
"""The column whose words are coloured."""
_COLOURS = {
    **dict.fromkeys(("on", "rdy", "runn"), "green"),
    **dict.fromkeys(("err", "error", "fail"), "red"),
}

_ID = r"(?:[#@%*-]|[A-Z]:)?[0-9]{1,10}"
_ADDRESS = r"[0-9]{1,3}(?:\.[0-9]{1,3}){3}|(?=.*::|(?:[^:]*:){7})[0-9a-fA-F:]{2,39}"
_IDS = re.compile(rf"{_ID}(?:, ?{_ID})*|{_ADDRESS}")
"""An IP address, an ID or a list of IDs, also as in ACL rules (``@1``) and leases (``V:1``)."""
_IDS_WIDTH_MAX = 80
"""A longer list is cut behind a comma."""

_DELAY_SECONDS_MAX = 86_400

_FOR_TABLES = {"columns": "--list", "layout": "--listconf", "csv": "--csv"}


@dataclass(frozen=True)
class ListOptions:
    """What the options of a ``list`` command ask for; see ``list_options``.

    ``required`` has the conditions that flags such as ``--backup`` stand for. They hold whatever
    ``--operator`` says.
    """

    columns: Sequence[str] = ()
    layout: str | None = None
    filters: Sequence[str] = ()
    any_filter: bool = False
    required: Sequence[str] = ()
    csv: bool = False
    csv_delimiter: str = ","
    header: bool = True
    pager: bool = True
    adjust: Sequence[str] = ()
    sizes: Sequence[str] = ()
    expand: Sequence[str] = ()
    no_expand: bool = False
    numeric: bool = False
    kilobytes: bool = False
    describe: bool = False
    delay_seconds: float | None = None

    def refuse_for_documents(self) -> None:
        """Refuse options that only tables have, when XML, JSON or YAML is requested."""
        for name, option in _FOR_TABLES.items():
            if getattr(self, name):
                raise CommandError(f"{option} is about tables: leave it out with -x, -j and -y.")


class Table:
    """A table of a program or of a section.

    Attributes:
        columns: by name.
        default: names of those that are shown unless others are asked for.
    """

    def __init__(self, columns: Iterable[Column], default: Iterable[str] = ()) -> None:
        """Create a table that shows the columns named in ``default``, unless options choose others.

        If ``default`` names none of them, all columns but the ``extra`` ones are shown.
        """
        self.columns = {column.name: column for column in columns}
        shown = [column.name for column in self.columns.values() if not column.extra]
        self.default = [name for name in default if name in self.columns] or shown

    def chosen(self, names: Iterable[str]) -> list[Column]:
        """Return the columns with these names, in that order.

        An unknown one is a ``CommandError``.
        """
        return [self._named(name) for name in names]

    def needed(self, options: ListOptions) -> set[str]:
        """Return the names of the columns that are shown or filtered by."""
        shown = self.chosen(options.columns or self.default)
        conditions = self._conditions([*options.filters, *options.required], options)
        return {column.name for column in shown} | {each.column for each in conditions}

    def on_server(self, options: ListOptions) -> dict[str, list[str | int]]:
        """Return the server's list filters that each row passes if it matches ``--filter``."""
        is_each_needed = not options.any_filter or len(options.filters) == 1
        texts = [*(options.filters if is_each_needed else ()), *options.required]
        pairs = filter(None, (each.on_server for each in self._conditions(texts, options)))
        return {name: [value] for name, value in pairs}

    def _conditions(self, texts: Iterable[str], options: ListOptions) -> list[filters.Condition]:
        """Parse the conditions of a filter. An invalid one raises ``CommandError``."""
        return [
            filters.parse(text, self._named, numeric=options.numeric, kilobytes=options.kilobytes)
            for text in texts
        ]

    def _named(self, name: str) -> Column:
        """Return the column with this name or alias, ignoring case, or raise ``CommandError``."""
        for known, column in self.columns.items():
            if name and name.upper() in {known.upper(), column.alias}:
                return column
        raise CommandError(f"Column {name} is not one of {', '.join(self.columns)}.")

    def show(self, rows: Callable[[], Iterable[Any]], options: ListOptions) -> None:
        """Fetch the rows and print the table. With ``--delay``, repeat until interrupted.

        With ``--describe``, print the columns' descriptions instead.
        """
        if options.describe:
            for column in self.columns.values():
                click.echo(f"{column.name:<20}: {column.description}")
            return
        while True:
            text = self.render(list(rows()), options, width=_terminal_width())
            if options.delay_seconds is None:
                _page(text, options)
                return
            click.clear()
            click.echo(text)
            time.sleep(options.delay_seconds)

    def render(
        self, rows: Sequence[Any], options: ListOptions = ListOptions(), *, width: int = 0
    ) -> str:
        """Return the table as text, without a newline at its end.

        Args:
            rows: objects that the columns' ``value`` understand.
            options: columns, filters and form.
            width: columns of the terminal; 0 without a terminal.
        """
        columns = self.chosen(options.columns or self.default)
        if options.numeric:
            columns = [
                it._replace(value=figure(it.numeric)) if it.numeric else it for it in columns
            ]
        if options.kilobytes:
            columns = [column._replace(value=column.unitless or column.value) for column in columns]
        cells = [
            [one_line(column.value(row)) for column in columns]
            for row in self.filtered(rows, options)
        ]
        titles = [column.name for column in columns]
        if options.csv:
            cells = [list(map(_without_formula, columns, row, strict=False)) for row in cells]
            return _csv([titles, *cells] if options.header else cells, options.csv_delimiter)
        sizes = self._sizes(columns, cells, options, width)
        lines = []
        if options.header:
            header = " ".join(map(_cell, columns, titles, sizes, strict=False))
            lines.append(click.style(header, bold=True, underline=True) if width else header)
        for row in cells:
            parts = map(_cell, columns, row, sizes, strict=False)
            if width:
                parts = map(_coloured, columns, parts, strict=False)
            lines.append(" ".join(parts).rstrip())
        return "\n".join(lines)

    def filtered(self, rows: Sequence[Any], options: ListOptions) -> Sequence[Any]:
        """Return the rows that match ``--filter``. An invalid filter raises ``CommandError``."""
        conditions = self._conditions(options.filters, options)
        for required in self._conditions(options.required, options):
            rows = list(filter(required.holds, rows))
        if not conditions:
            return rows
        combine = any if options.any_filter else all
        return [row for row in rows if combine(each.holds(row) for each in conditions)]

    def _sizes(
        self,
        columns: Sequence[Column],
        cells: Sequence[Sequence[str]],
        options: ListOptions,
        width: int,
    ) -> list[int]:
        """Return the width of each column, for a terminal that is ``width`` characters wide.

        Adjustable columns grow to fit their ``cells``, and so do those with IDs or addresses, up to
        ``_IDS_WIDTH_MAX``. ``--size`` overrides that. Spare width then goes to the expanding
        columns, except with ``--no-expand``.
        """
        adjusted = {column.name for column in self.chosen(options.adjust)}
        requested = {}
        for word in options.sizes:
            name, _, text = word.partition("=")
            if not re.fullmatch(r"[1-9]\d{0,3}", text):
                raise CommandError(f'The size of {name} is a number, not "{text}".')
            requested[self._named(name).name] = int(text)
        sizes = []
        for at, column in enumerate(columns):
            size = column.size
            long = [row[at] for row in cells if len(row[at]) > size]
            if column.adjusts or column.name in adjusted:
                size = max([size, *map(len, long)])
            else:
                size = max(
                    [
                        size,
                        *(min(len(cell), _IDS_WIDTH_MAX) for cell in long if _IDS.fullmatch(cell)),
                    ]
                )
            sizes.append(requested.get(column.name, size))
        left = width - sum(sizes) - len(sizes) + 1
        if left > 0 and not options.no_expand:
            shares = self._shares(columns, options)
            for at, share in enumerate(shares):
                if share:
                    # The last column gets the rounding remainder.
                    part = round(left * share / sum(shares[at:]))
                    sizes[at] += part
                    left -= part
        return sizes

    def _shares(self, columns: Sequence[Column], options: ListOptions) -> list[float]:
        """Return each column's weight for dividing the terminal's spare width; 0 if it gets none.

        The weights come from ``--expand``, or else from the sizes of the columns that are declared
        to expand.
        """
        if set(options.expand) == {"*"}:
            return [column.size for column in columns]
        asked = {}
        for word in options.expand:
            name, _, share = word.partition("=")
            column = self._named(name)
            if not re.fullmatch(r"[0-9]{0,6}(?:\.[0-9]+)?", share):
                raise CommandError(f'The share of {name} is a number, not "{share}".')
            asked[column.name] = float(share or column.size)
        if asked:
            return [asked.get(column.name, 0.0) for column in columns]
        return [column.size if column.expands else 0 for column in columns]


def list_options(columns: Iterable[Column]) -> Callable[[Callable[..., Any]], Callable[..., Any]]:
    """Return a decorator that adds the options of ``list``, such as ``--filter``, to a command.

    The command receives them as ``options``, a ``ListOptions``.
    """
    names = [column.name for column in columns]

    def complete(_context: object, _option: object, typed: str) -> list[str]:
        """Return shell completions for the last column name in a comma-separated list."""
        before, comma, word = typed.rpartition(",")
        return [f"{before}{comma}{name}" for name in names if name.startswith(word.upper())]

    def decorate(function: Callable[..., Any]) -> Callable[..., Any]:
        """Wrap ``function``, and declare the list options on the wrapper."""

        @functools.wraps(function)
        def wrapper(*args: Any, operator: str, csv_delimiter: str, **kwargs: Any) -> Any:
            """Validate the list options, and call the command with them as one ``ListOptions``."""
            if len(csv_delimiter) != 1:
                raise CommandError("The delimiter of CSV is one character.")
            if csv_delimiter in '"\r\n':
                raise CommandError("The delimiter of CSV cannot be a quote or a line break.")
            if not (kwargs["delay_seconds"] or 0) <= _DELAY_SECONDS_MAX:
                raise CommandError(f"The delay is at most {_DELAY_SECONDS_MAX} seconds.")
            for name in ("columns", "filters", "adjust", "sizes", "expand"):
                kwargs[name] = _words(",".join(kwargs[name]))
            known = [field.name for field in fields(ListOptions) if field.name in kwargs]
            taken = {name: kwargs.pop(name) for name in known}
            any_filter = operator.upper() == "OR"
            options = ListOptions(**taken, any_filter=any_filter, csv_delimiter=csv_delimiter)
            return function(*args, options=options, **kwargs)

        for option in reversed(_OPTIONS):
            option(wrapper)
        return click.option(
            "-l",
            "--list",
            "columns",
            metavar="x,y,z",
            multiple=True,
            help="Columns to display",
            shell_complete=complete,
        )(wrapper)

    return decorate


_OPTIONS = (
    click.option(
        "-c",
        "--listconf",
        "layout",
        metavar="conf",
        help="A list of columns from your file ~/.one/cli/<command>.yaml",
    ),
    click.option(
        "-f",
        "--filter",
        "filters",
        metavar="x,y,z",
        multiple=True,
        help="Conditions on columns, for example NAME~web,MEM>1G (=, !=, <, <=, >, >=, ~)",
    ),
    click.option(
        "--operator",
        type=click.Choice(["AND", "OR"], case_sensitive=False),
        default="AND",
        help="How conditions are combined",
    ),
    click.option("--csv", is_flag=True, help="Write the table in CSV format"),
    click.option("--csv-del", "csv_delimiter", metavar="del", default=",", help="Delimiter of CSV"),
    click.option("--no-pager", "pager", flag_value=False, default=True, help="Disable pagination"),
    click.option(
        "--no-header", "header", flag_value=False, default=True, help="Hide the header of the table"
    ),
    click.option(
        "--adjust",
        metavar="x,y,z",
        multiple=True,
        help="Columns that are as wide as their content, if need be",
    ),
    click.option(
        "-s", "--size", "sizes", metavar="x=size,y=size", multiple=True, help="Sizes of columns"
    ),
    click.option(
        "--expand",
        metavar="[x=part,y=part]",
        is_flag=False,
        flag_value="*",
        multiple=True,
        help="Columns that take the rest of the terminal's width; all of them unless named",
    ),
    click.option("--no-expand", is_flag=True, help="Keep the columns' sizes"),
    click.option("-n", "--numeric", is_flag=True, help="Show ids of users and groups, not names"),
    click.option("-k", "--kilobytes", is_flag=True, help="Show sizes as the API has them"),
    click.option("--describe", is_flag=True, help="Describe the columns"),
    click.option(
        "-d",
        "--delay",
        "delay_seconds",
        type=click.FloatRange(min=0.1),
        metavar="seconds",
        help="List again after so many seconds, until interrupted",
    ),
)


def _words(text: str) -> list[str]:
    """Split text at commas into stripped, non-empty items."""
    return [word.strip() for word in text.split(",") if word.strip()]


def _cell(column: Column, text: str, size: int) -> str:
    """Cut and pad ``text`` to a column's width."""
    shown = text[:size]
    if shown != text and "," in shown and _IDS.fullmatch(text):
        shown = shown[: shown.rindex(",") + 1]
    return shown.ljust(size) if column.left else shown.rjust(size)


def _without_formula(column: Column, text: str) -> str:
    """Return a CSV cell that is no formula. That of a ``symbolic`` column stays as it is."""
    return text if column.symbolic else without_formula(text)


def _csv(rows: Sequence[Sequence[str]], delimiter: str) -> str:
    """Return the rows as CSV text, without a final newline."""
    output = io.StringIO()
    csv.writer(output, delimiter=delimiter, lineterminator="\n").writerows(rows)
    return output.getvalue().rstrip("\n")


def _coloured(column: Column, text: str) -> str:
    """Return a cell's text, in green or red if it is a good or bad state in the STAT column."""
    colour = _COLOURS.get(text.strip()) if column.name == _STATES else None
    return click.style(text, fg=colour) if colour else text


def _terminal_width() -> int:
    """Return the terminal's width, or 0 if standard output is not a terminal."""
    return shutil.get_terminal_size().columns if sys.stdout.isatty() else 0


def _page(text: str, options: ListOptions) -> None:
    """Print ``text``, through $ONE_PAGER (default: more) if it is taller than the terminal.

    ``--no-pager`` and ``--csv`` turn the pager off.
    """
    if not text:
        return
    lines = text.count("\n") + 1
    fits = not sys.stdout.isatty() or lines < shutil.get_terminal_size().lines
    if fits or not options.pager or options.csv:
        click.echo(text)
        return
    pager = program_from("ONE_PAGER", "more")
    try:
        subprocess.run(pager, input=f"{text}\n", errors="backslashreplace", check=False)  # noqa: S603
    except OSError:
        click.echo(text)
