"""The flag ``--confirm``, and the question that a command asks without it."""

import sys
from collections.abc import Callable
from typing import Any

import click


class ConfirmOption(click.Option):
    """A flag whose help shows only its first name. The other names are accepted aliases."""

    def get_help_record(self, ctx: click.Context) -> tuple[str, str]:  # noqa: ARG002
        return self.opts[0], self.help or ""


def confirm_option(about: str = "Confirm without being asked", *aliases: str) -> Callable[..., Any]:
    """Return a decorator that adds ``--confirm``, with the hidden ``--yes`` and ``aliases``."""
    return click.option("--confirm", "--yes", *aliases, cls=ConfirmOption, is_flag=True, help=about)


def agrees(question: str = "Go on?") -> bool:
    """Ask a yes-or-no question on the terminal. Return False if standard input is no terminal."""
    return sys.stdin.isatty() and click.confirm(question, err=True)
