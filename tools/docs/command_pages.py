"""Builds the reference page of each program, and the index that describes their common options."""

import copy
import inspect
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from statistics import mode

import click

from oned.cli.topics import TopicGroup
from tools.docs.command_tree import Record, make_context, option_records, walk

_MARKERS = {
    "connecting": "--user name",
    "verbose output": "-v, --verbose",
    "output formats": "-x, --xml",
    "tables": "-c, --listconf conf",
    "waiting": "--wait-timeout seconds",
    "scheduling": "--schedule time",
    "lock levels": "--manage",
    "VM settings": "--net_context",
    "server configuration": "-c, --config FILE",
    "compatibility with onedb": "-S host",
    "Kubernetes": "--kubeconfig FILE",
}
"""The title of each set of common options, and one option by which its commands are recognized."""

_EVERYWHERE = ("--help", "--version")
_EXCEPTIONS_SHARE = 0.1

_RULES = """\
## Repeated options

Repeating `--filter`, `--list`, `--disk`, `--nic` or a similar list adds to that list.
For any other option, the last value wins.

## Filters

A condition of `--filter` is a column, one of `=`, `!=`, `<`, `<=`, `>`, `>=` and `~`, and a value.
A row must meet all conditions, or with `--operator or`, one of them.

| Column | Value | Examples |
|---|---|---|
| number | a decimal number | `ID>=10`, `CPU<0.5` |
| size | with `K`, `M`, `G` or `T`, or else in the API's unit | `MEM>1G`, `MEM>1024` |
| usage, such as `2 / 8` | the used amount, or a percentage | `VMS>5`, `ALLOCATED_MEM>80%` |
| percentage | a number, with or without `%` | `AVAIL<10%` |
| time | a local date, and optionally `hh:mm[:ss]` | `REGTIME<2026-12-31`, `LAST>01/09 14:00` |
| duration | with `d`, `h`, `m` or `s` | `TIME>2d12h` |
| text | compared exactly, and ordered by character | `NAME=007`, `STAT!=runn` |

- `<`, `<=`, `>` and `>=` use the exact value. A cell without one, shown as `-`, does not match.
- `=` also matches what the cell shows, as in `SIZE=2.9G` and `END_TIME=-`.
  With a date, it matches the entire day. A date without a year is in the current one.
- `~` looks for the value in the cell's text.
- With `--numeric`, a number for `USER` or `GROUP` is an ID.
- A value that does not suit its column is an error, such as `MEM>lots`, `TIME>5` or `NAME>5`.
"""


@dataclass(frozen=True)
class OptionSet:
    """Options that several commands share, and that only the index describes."""

    title: str
    records: tuple[Record, ...]

    def applies_to(self, context: click.Context) -> bool:
        return set(self.records) <= set(_records(context))

    @property
    def link(self) -> str:
        return f"[{self.title}](../commands.md#{self.title.lower().replace(' ', '-')})"


class CommandPages:
    """The pages of some programs, given as a mapping from each name to its command."""

    def __init__(self, programs: Mapping[str, click.Command]) -> None:
        self._contexts = {
            name: list(walk(command, make_context(command, name, None)))
            for name, command in programs.items()
        }
        self._sets = list(
            _find_sets([_records(each) for tree in self._contexts.values() for each in tree])
        )

    def build_index(self) -> str:
        """Return the page that lists the programs, and describes the common options."""
        parts = [
            "# Commands\n",
            "Each program has a page with the help of all its commands.\n",
            *(f"- [{name}](commands/{name}.md)" for name in sorted(self._contexts)),
            "\n## Common options\n",
            "Every command takes `--help`, and every program takes `--version`.",
            "Many commands also share the sets of options below.",
            "A program's page says which sets each of its commands takes.\n",
        ]
        for each in self._sets:
            parts.append(f"### {each.title[0].upper()}{each.title[1:]}\n")
            parts.append(_option_list(each.records))
        return "\n".join([*parts, _RULES])

    def build_program(self, name: str) -> str:
        """Return a program's page, on which links to the index replace the common options."""
        contexts = self._contexts[name]
        leaves = [each for each in contexts if not isinstance(each.command, click.Group)]
        universal = {}  # The sets that nearly all commands have, each with those that lack it.
        for each in self._sets if len(leaves) > 1 else ():
            lacking = [leaf.command_path for leaf in leaves if not each.applies_to(leaf)]
            if len(lacking) <= len(leaves) * _EXCEPTIONS_SHARE:
                universal[each] = lacking
        parts = []
        for context in contexts:
            sets = [each for each in self._sets if each.applies_to(context)]
            common = {record for each in sets for record in each.records}
            own = [record for record in _records(context) if record not in common]
            parts.append(f"{'##' if context.parent else '#'} {context.command_path}\n")
            if isinstance(context.command, click.Group):
                parts += _overview(context, context.command, own)
            else:
                parts.append(_block(_help(context, own)))
            if further := [each for each in sets if each not in universal]:
                parts.append(f"Common options: {_links(further)}.\n")
            for each, lacking in () if context.parent else universal.items():
                exceptions = ", ".join(f"`{path}`" for path in lacking)
                exceptions = exceptions and f", except {exceptions}"
                parts.append(f"All commands take the options for {each.link}{exceptions}.\n")
        return "\n".join(parts)


def _records(context: click.Context) -> list[Record]:
    """Return the options in a command's help, without those that every command or program has."""
    records = option_records(context).values()
    return [record for record in records if not record[0].endswith(_EVERYWHERE)]


def _find_sets(commands: list[list[Record]]) -> Iterator[OptionSet]:
    """Yield, for each marker, the options that all its commands have and no earlier set has.

    If an option of that name has several meanings, the marker is the most frequent one.
    """
    taken: set[Record] = set()
    for title, name in _MARKERS.items():
        marker = mode(record for records in commands for record in records if record[0] == name)
        first, *others = (records for records in commands if marker in records)
        shared = set(first).intersection(*others) - taken
        if marker not in shared:
            raise ValueError(f"{name} no longer identifies the common options '{title}'")
        taken |= shared
        yield OptionSet(title, tuple(record for record in first if record in shared))


def _overview(context: click.Context, group: click.Group, own: list[Record]) -> Iterator[str]:
    """Yield a group's description and options, and a table of links to its commands."""
    if about := inspect.cleandoc(group.help or ""):
        yield _block(about)
    if own:
        yield _option_list(own)
    topics = group.topics() if isinstance(group, TopicGroup) else {"": group.list_commands(context)}
    prefix = context.command_path.replace(" ", "-")
    rows = ["| Topic | Commands |", "|---|---|"]
    for title, names in topics.items():
        links = (f"[{name}](#{prefix}-{name})" for name in names if not group.commands[name].hidden)
        rows.append(f"| {title or 'All commands'} | {', '.join(links)} |")
    yield "\n".join(rows) + "\n"


def _help(context: click.Context, own: list[Record]) -> str:
    """Return a command's help, with only the options in ``own``."""
    command = copy.copy(context.command)
    command.params = [
        param
        for param in command.params
        if not isinstance(param, click.Option) or param.get_help_record(context) in own
    ]
    command.add_help_option = False
    return command.get_help(context)


def _option_list(records: Iterable[Record]) -> str:
    formatter = click.HelpFormatter(width=100)
    formatter.write_dl(list(records))
    return _block(formatter.getvalue())


def _block(text: str) -> str:
    return f"```text\n{text.rstrip()}\n```\n"


def _links(sets: Iterable[OptionSet]) -> str:
    return ", ".join(each.link for each in sets)
