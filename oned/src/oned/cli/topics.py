"""Groups a program's commands by task in its help, and shows their examples.

A *topic* is one such group. ``topics.toml`` declares them, and is read only to print help.
"""

import functools
import inspect
from pathlib import Path
from typing import Any
lazy import tomllib

import click

EVERYDAY = "Everyday commands"
"""The title of the first topic. The program's help shows the examples of its commands."""

Topics = dict[str, dict[str, str]]
"""Each topic's title, and for each of its commands the name and the example, which may be empty."""


@functools.cache
def declared() -> dict[str, dict[str, list[str]]]:
    """Read ``topics.toml``: for each program, the titles of its topics and their entries."""
    return tomllib.loads(Path(__file__).with_name("topics.toml").read_text(encoding="utf-8"))


def example(ctx: click.Context) -> str:
    """Return the example of the context's command, or "" if it has none."""
    name = ctx.command.name or ""
    if isinstance(ctx.command, click.Group):
        return ""
    if ctx.parent is None:  # It is a program without subcommands.
        entries = declared().get(name, {}).get(EVERYDAY)
        return f"{name} {entries[0]}" if entries else ""
    group = ctx.parent.command
    topics = group.topics().values() if isinstance(group, TopicGroup) else ()
    return next((topic[name] for topic in topics if name in topic), "")


class ExampleCommand(click.Command):
    """A command whose help shows its example below the description."""

    def format_help_text(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        super().format_help_text(ctx, formatter)
        if line := example(ctx):
            with formatter.section("Example"):
                formatter.write(f"  {line}\n")


class TopicGroup(click.Group):
    """A group whose help lists its commands by topic.

    Attributes:
        path: what the user types before a command's name. It is the key in ``topics.toml``.
    """

    command_class: type[click.Command] = ExampleCommand

    def __init__(self, *args: Any, path: str = "", **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.path = path or self.name or ""

    def topics(self) -> Topics:
        """Return the group's topics in the order of its help, without creating any command.

        A group that ``topics.toml`` lacks has one topic with all its commands.
        """
        topics: Topics = {}
        for title, entries in declared().get(self.path, {"": sorted(self.commands)}).items():
            for entry in entries:
                name, _, arguments = entry.partition(" ")
                if name in self.commands:
                    line = f"{self.path} {entry}" if arguments or title == EVERYDAY else ""
                    topics.setdefault(title, {})[name] = line
        return topics

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:  # noqa: ARG002
        """Write a section for each topic, with each command's whole summary."""
        topics = self.topics()
        width = max(len(name) for topic in topics.values() for name in topic) if topics else 0
        for title, topic in topics.items():
            with formatter.section(title if len(topics) > 1 else "Commands"):
                for name, line in topic.items():
                    about = inspect.cleandoc(self.commands[name].help or "").partition("\n\n")[0]
                    formatter.write_dl([(name.ljust(width), about)])
                    if title == EVERYDAY:
                        formatter.write(f"  {'':{width}}  Example: {line}\n")
