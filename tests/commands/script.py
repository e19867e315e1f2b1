r"""Reads the scripts in scripts/, which together run every command and option.

    COMMAND                 must succeed
    COMMAND -> REGEX        must succeed and print that
    COMMAND !! REGEX        must fail and print that
    until COMMAND …         is repeated until it does so
    watch COMMAND -> REGEX  runs until it has printed that, and is interrupted
    start COMMAND -> REGEX  the same, but it is interrupted when the script ends
    file NAME TEXT          writes a file; \n is a line break
    set NAME VALUE          sets an environment variable
    include NAME            the lines of scripts/NAME.inc

``{a|b}`` makes one line for each alternative, and an indented line continues the one above.
``$NAME`` is an environment variable, and ``$ID`` the last ID that a command has created.
A group ``(?P<NAME>…)`` in REGEX sets a variable. ``< FILE`` at a command's end is its input.
"""

import itertools
import re
import shlex
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import NamedTuple

import click

from oned.cli import programs
from oned.cli.server import main, onedb

FOLDER = Path(__file__).with_name("scripts")
NAMES = sorted(path.stem for path in FOLDER.glob("*.txt"))

_LINE = re.compile(r"(?:(until|watch|start|file|set) )?(.*?)(?: +(->|!!) (.*))?")


class Line(NamedTuple):
    verb: str
    text: str
    must_fail: bool
    expected: str


def read(name: str, suffix: str = "txt") -> Iterator[Line]:
    for line in re.sub(r"\n +", " ", (FOLDER / f"{name}.{suffix}").read_text()).splitlines():
        if line.startswith("include "):
            yield from read(line.split()[1], "inc")
        elif line and not line.startswith("#"):
            verb, text, arrow, expected = _LINE.fullmatch(line).groups("")
            pieces = re.split(r"\{([^{}]*\|[^{}]*)\}", text)
            choices = (it.split("|") if at % 2 else [it] for at, it in enumerate(pieces))
            for chosen in itertools.product(*choices):
                yield Line(verb, "".join(chosen), arrow == "!!", expected)


@cache
def all_programs() -> dict[str, click.Command]:
    clients = {name: programs.load(name) for name in programs.names()}
    return clients | {"oned": main.oned, "onedb": onedb.onedb}


def commands(path: str, command: click.Command) -> Iterator[tuple[str, click.Command]]:
    """A program and all that its --help lists."""
    yield path, command
    if isinstance(command, click.Group):
        context = click.Context(command)
        for name in command.list_commands(context):
            if not (child := command.get_command(context, name)).hidden:
                yield from commands(f"{path} {name}", child)


def command_of(text: str) -> tuple[str, click.Command]:
    path, *words = shlex.split(text)
    command = all_programs()[path]
    while isinstance(command, click.Group) and words:
        path += f" {words[0]}"
        command = command.get_command(click.Context(command), words.pop(0))
    return path, command


def options(command: click.Command) -> Iterator[set[str]]:
    """The spellings of each option in its --help."""
    for each in command.params:
        if isinstance(each, click.Option) and not each.hidden:
            yield from map(set, filter(None, (each.opts, each.secondary_opts)))
