"""Asks for the USER_INPUTS of a VM template on the terminal."""

import sys

import click

from oned.base.printable import one_line
from oned.cli.toolkit.resource import CommandError
lazy from oned.template.types import BOOLEAN
lazy from oned.template.user_inputs import UserInput


def answer(name: str, definition: str) -> str:
    """Return the value of the user input ``name``, encoded as the template needs it.

    ``definition`` is its entry in USER_INPUTS, such as ``M|text|Host name``. The user is prompted
    for the value. Without a terminal, or for an input of the type "fixed", the default is used.

    Raises:
        CommandError: the input is mandatory and not "fixed", has no default, and there is no
            terminal.
    """
    question = UserInput.parse(definition)
    is_mandatory, kind, description, choices, default = question

    def checked(word: str) -> str:
        """Validate the user's reply and return it, with a boolean in its canonical form."""
        if kind == "boolean":
            word = BOOLEAN.canonical(word)
        if not question.accepts(word):
            raise click.UsageError(one_line(f"Expected: {question.expected}"))
        return word

    value = default
    if kind != "fixed" and sys.stdin.isatty():
        offered = f" [{default}]" if default and kind != "password" else ""
        value = click.prompt(
            one_line(f"({name}) {description} {choices}".rstrip() + offered),
            default,
            hide_input=kind == "password",
            show_default=False,
            value_proc=checked,
            err=True,
        )
    elif is_mandatory and not default and kind != "fixed":
        raise CommandError(f"The template needs a value for {name}: --user-inputs {name}=VALUE")
    return question.encode(value)
