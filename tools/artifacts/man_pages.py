"""Generates the man pages of the .deb and the .rpm from the declarations behind ``--help``."""

import gzip
import inspect
import re
from collections.abc import Iterable, Iterator
from pathlib import Path

import click

from oned import __version__
from oned.cli import programs
from oned.cli.command import usage_of
from oned.cli.server import main, onedb
from oned.cli.topics import TopicGroup, example
from tools.docs import variables
from tools.docs.command_tree import (
    WITHOUT_LOGIN,
    Record,
    make_context,
    option_records,
    shared_options,
    walk,
)

ADMINISTRATION: dict[str, click.Command] = {"oned": main.oned, "onedb": onedb.onedb}
"""The programs of section 8. The API clients are in section 1."""

_RELATED = ("onevm", "onehost", "onezone", "oned", "onedb")
_ESCAPES = str.maketrans(
    {"\\": r"\e", "-": r"\-", "'": r"\(aq", "`": r"\(ga", '"': r"\(dq", "~": r"\(ti", "^": r"\(ha"}
)
"""Without these, roff prints typographic characters, which do not work when pasted into a shell."""


def install(folder: Path, names: Iterable[str]) -> None:
    """Write the compressed page of each program to ``man1`` or ``man8`` in ``folder``."""
    for name in names:
        path = folder / f"man{_section(name)}" / f"{name}.{_section(name)}.gz"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(gzip.compress(page(name).encode("ascii"), mtime=0))


def page(name: str) -> str:
    """Return a program's man page as roff."""
    command = ADMINISTRATION.get(name) or programs.load(name)
    root = make_context(command, name, None)
    contexts = list(walk(command, root))
    shared = shared_options(contexts)
    arguments = "<command> [<args>] " if isinstance(command, click.Group) else ""
    lines = [
        f'.TH {name.upper()} {_section(name)} "" "OneZone {__version__}" "OneZone Manual"',
        ".nh",  # A hyphenated option or path could not be searched for.
        ".ad l",
        ".SH NAME",
        _text(f"{name} - {command.get_short_help_str(200).rstrip('.')}"),
        ".SH SYNOPSIS",
        rf"\fB{name}\fR {arguments}[<options>]",
        ".SH DESCRIPTION",
        *_description(root),
    ]
    if isinstance(command, TopicGroup):
        lines += [".SH COMMANDS", *_commands(command, root, shared), ".SH OPTIONS"]
        apart = [each.info_name or "" for each in contexts if each.command_path in WITHOUT_LOGIN]
        exceptions = f" except {' and '.join(apart)}" if apart else ""
        lines += [f"Every command{exceptions} has these options:", *_options(sorted(shared))]
    else:
        lines += [".SH OPTIONS", *_options(option_records(root).values())]
    if name not in ADMINISTRATION:
        lines += [".SH ENVIRONMENT", *_options(_variables())]
    related = ", ".join(rf"\fB{other}\fR({_section(other)})" for other in _RELATED if other != name)
    lines += [".SH SEE ALSO", related, ".PP", r"Run \fBonezone manual\fR to read the guides."]
    return "\n".join(lines) + "\n"


def _section(name: str) -> int:
    return 8 if name in ADMINISTRATION else 1


def _commands(group: TopicGroup, root: click.Context, shared: frozenset[Record]) -> Iterator[str]:
    """Yield a subsection for each topic. A nested group's commands follow that group."""
    topics = group.topics()
    for title, names in topics.items():
        if len(topics) > 1:
            yield f".SS {_text(title)}"
        for name in names:
            command = group.commands[name]
            for context in walk(command, make_context(command, name, root)):
                prefix = context.command_path.rpartition(" ")[0]
                yield from (".PP", rf"\fB{_text(f'{prefix} {usage_of(context.command)}')}\fR")
                yield from (".RS 4", *_description(context))
                if not isinstance(context.command, click.Group):
                    records = option_records(context).values()
                    yield from _options(record for record in records if record not in shared)
                yield ".RE"


def _description(context: click.Context) -> Iterator[str]:
    """Yield a command's description and its example. Indented lines are not filled."""
    for line in inspect.cleandoc(context.command.help or "").splitlines():
        if line.startswith(" "):
            yield from (".nf", _text(line), ".fi")
        else:
            yield _text(line) or ".PP"
    if line := example(context):
        yield from (".PP", rf"Example: \fB{_text(line)}\fR")


def _options(records: Iterable[Record]) -> Iterator[str]:
    for names, meaning in records:
        yield from (".TP 4", rf"\fB{_text(names)}\fR", _text(meaning))


def _variables() -> Iterator[Record]:
    """Yield the clients' environment variables and their meanings, without Markdown."""
    for name, default, meaning in variables.SECTIONS["CLI tools"]:
        text = f"{meaning} Default: {default}." if default else meaning
        yield name, re.sub(r"\[(.*?)\]\(.*?\)", r"\1", text).replace("`", "")


def _text(line: str) -> str:
    """Escape one line of text, so that roff prints it as it is."""
    escaped = re.sub(r"[^ -~]", lambda match: rf"\[u{ord(match[0]):04X}]", line.translate(_ESCAPES))
    return rf"\&{escaped}" if escaped.startswith(".") else escaped
