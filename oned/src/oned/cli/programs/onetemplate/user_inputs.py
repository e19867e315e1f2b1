"""Asks for the USER_INPUTS of a VM template: ``M|type|description|choices|default``."""

from __future__ import annotations

import base64
import sys

import click

from oned.cli.toolkit.resource import CommandError
from oned.printable import one_line


def answer(name: str, definition: str) -> str:
    """The value of one input: asked for on a terminal, and otherwise its default.

    Raises:
        CommandError: it is mandatory, has no default, and there is no terminal.
    """
    fields = [field.strip() for field in definition.split("|", maxsplit=4)]
    need, kind, description, choices, default = [*fields, "", "", "", ""][:5]
    is_mandatory = need != "O"

    def checked(word: str) -> str:
        if kind == "boolean":
            from oned.template.types import BOOLEAN  # noqa: PLC0415 (--help needs no XML parser)

            word = BOOLEAN.canonical(word)
        if (word or is_mandatory) and not is_valid(word, kind, choices):
            allowed = "YES,NO" if kind == "boolean" else choices
            raise click.UsageError(one_line(f"Expected: {kind} {allowed}"))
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
