"""Asks for the USER_INPUTS of a VM template: ``M|type|description|choices|default``."""

from __future__ import annotations

import base64
import sys

import click

from oned.cli.resource import CommandError


def answer(name: str, definition: str) -> str:
    """The value of one input: asked for on a terminal, and otherwise its default.

    Raises:
        CommandError: it is mandatory, has no default, and there is no terminal.
    """
    fields = [field.strip() for field in f"{definition}||||".split("|")]
    need, kind, description, choices, default = fields[:5]
    is_mandatory = need != "O"

    def checked(word: str) -> str:
        if (word or is_mandatory) and not is_valid(word, kind, choices):
            raise click.UsageError(f"Expected: {kind} {'YES,NO' if kind == 'boolean' else choices}")
        return word

    value = default
    if kind != "fixed" and sys.stdin.isatty():
        value = click.prompt(
            f"({name}) {description} {choices}".rstrip(),
            default,
            hide_input=kind == "password",
            show_default=bool(default) and kind != "password",
            value_proc=checked,
            err=True,
        )
    elif is_mandatory and not default and kind != "fixed":
        raise CommandError(f"The template needs a value for {name}: --user-inputs {name}=VALUE")
    return base64.b64encode(value.encode()).decode() if kind == "text64" else value


def is_valid(word: str, kind: str, choices: str) -> bool:
    """Whether ``word`` is a value of that type; ``choices`` is ``a,b,c`` or ``1..8``."""
    if kind == "boolean":
        return word in {"YES", "NO"}
    if kind.startswith("list"):
        chosen = word.split(",") if kind == "list-multiple" else [word]
        return set(chosen) <= {each.strip() for each in choices.split(",")}
    if kind.startswith(("number", "range")):
        low, _, high = choices.partition("..")
        try:
            value = float(word) if kind.endswith("float") else int(word)
            return kind.startswith("number") or float(low) <= value <= float(high)
        except ValueError:
            return False
    return bool(word)
