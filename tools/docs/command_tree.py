"""Walks a program's commands and options, for its reference page and its man page."""

from collections.abc import Iterator
from typing import Any

import click

WIDTH = 80
"""Width of help texts, independent of the terminal."""

WITHOUT_LOGIN = ("onezone connect", "onezone manual")
"""The commands that lack the connection options of their program's other commands."""

Record = tuple[str, str]
"""An option and its meaning, as help texts show them."""


def walk(command: click.Command, context: click.Context) -> Iterator[click.Context]:
    """Yield the contexts of a command and of its visible subcommands, in the order of its help."""
    yield context
    if isinstance(command, click.Group):
        names = command.list_commands(context)
        if hasattr(command, "topics"):  # oned and the kubectl plugin each have a TopicGroup.
            names = [name for topic in command.topics().values() for name in topic]
        for name in names:
            child = command.commands[name]
            if not child.hidden:
                yield from walk(child, make_context(child, name, context))


def make_context(command: click.Command, name: str, parent: click.Context | None) -> click.Context:
    """Return a context that renders help at a fixed width."""
    width = {"terminal_width": WIDTH, "max_content_width": WIDTH}
    settings: dict[str, Any] = {**command.context_settings, **width}
    return command.context_class(command, info_name=name, parent=parent, **settings)


def option_records(context: click.Context) -> dict[str, Record]:
    """Return the record of each option that the command's help shows, by the option's name."""
    return {
        str(param.name): record
        for param in context.command.get_params(context)
        if isinstance(param, click.Option) and (record := param.get_help_record(context))
    }


def shared_options(contexts: list[click.Context]) -> frozenset[Record]:
    """Return the options that all commands of a program have, except ``WITHOUT_LOGIN``."""
    records = [
        frozenset(option_records(context).values())
        for context in contexts
        if not isinstance(context.command, click.Group)
        and context.command_path not in WITHOUT_LOGIN
    ]
    return frozenset.intersection(*records) if len(records) > 1 else frozenset()
