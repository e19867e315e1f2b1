"""Lets long options be abbreviated as in OpenNebula's commands, which use Ruby's parser."""

import re
from collections.abc import Sequence

import click

from oned.cli.topics import ExampleCommand, TopicGroup


class Abbreviating(click.Command):
    """A command that accepts unambiguous abbreviations of its long options."""

    later: Sequence[str] = ()
    """What OpenNebula has here that is not supported yet. Abbreviations may mean it too."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Parse ``args`` as click does, after writing out the abbreviated options."""
        if not any(word.startswith("--") for word in args):
            return super().parse_args(ctx, args)
        meanings: dict[str, object] = {name: name for name in self.later}
        for param in self.get_params(ctx):
            meanings |= dict.fromkeys(param.opts, (param, True))
            meanings |= dict.fromkeys(param.secondary_opts, (param, False))
        words = list(args)
        for at, word in enumerate(args):
            name, equals, value = word.partition("=")
            if re.fullmatch(r"--\w.*", name) and name not in meanings:
                if self._lacks_option(ctx, words[: at + 1], name):
                    words[at] = _expanded(ctx, name, meanings) + equals + value
        return super().parse_args(ctx, words)

    def _lacks_option(self, ctx: click.Context, words: list[str], name: str) -> bool:
        """Return True if the last word is an unknown option, and no value or argument."""
        try:
            self.make_parser(ctx).parse_args(words)
        except click.UsageError as error:
            return isinstance(error, click.NoSuchOption) and error.option_name == name
        return False


class Command(Abbreviating, ExampleCommand):
    """A command with an example in its help, and options that can be abbreviated."""


class Group(Abbreviating, TopicGroup):
    """A group with topics in its help, whose options and commands' options can be abbreviated."""

    command_class: type[click.Command] = Command


def _expanded(ctx: click.Context, typed: str, meanings: dict[str, object]) -> str:
    """Return the option that ``typed`` abbreviates, or ``typed`` itself if there is none.

    Each of its words may be cut short. An option that begins all other matches wins.

    Raises:
        click.UsageError: it abbreviates several options.
    """
    parts = re.split("[-_]", typed.removeprefix("--"))
    pattern = re.compile("--" + r"[^-_]*[-_]".join(map(re.escape, parts)))
    matches = sorted(filter(pattern.match, meanings), key=len)
    if not matches:
        return typed
    best = matches[0]
    if all(name.startswith(best) or meanings[name] == meanings[best] for name in matches):
        return best
    raise click.UsageError(f"Option '{typed}' is ambiguous: {', '.join(sorted(matches))}", ctx)
