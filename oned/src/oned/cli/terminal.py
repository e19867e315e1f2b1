"""Standard input and output of the commands.

Names and attributes come from other users, so commands print with ``echo``, not ``click.echo``.
"""

import io
import os
import sys
from pathlib import Path

import click

from oned.base import textfiles
lazy from oned.base.printable import printable

_LINE_BYTES = 2**16


def echo(text: str = "", *, err: bool = False, nl: bool = True) -> None:
    """Print text with its control characters escaped."""
    click.echo(printable(text), err=err, nl=nl)


def prepare_streams() -> None:
    """Replace closed standard streams with /dev/null, and make stdout escape unencodable text."""
    for name, mode in (("stdin", "r"), ("stdout", "w"), ("stderr", "w")):
        if getattr(sys, name) is None:
            setattr(sys, name, Path(os.devnull).open(mode, encoding="utf-8"))  # noqa: SIM115
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(errors="backslashreplace")


def drop_unwritable_output() -> None:
    """Flush standard output, and redirect it to /dev/null if that fails.

    Otherwise Python fails again at exit, when it flushes to a full disk or a closed pipe.
    """
    try:
        sys.stdout.flush()
    except OSError:
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())


def read_stdin() -> str:
    """Read and decode all of standard input."""
    try:
        return textfiles.read_stream(sys.stdin.buffer)
    except OSError as error:
        raise click.ClickException(f"Standard input cannot be read: {error.strerror}") from None


def read_stdin_line() -> str:
    """Read and decode one line of standard input, without waiting for the rest."""
    try:
        line = io.BytesIO(sys.stdin.buffer.readline(_LINE_BYTES + 1))
        return textfiles.read_stream(line, _LINE_BYTES).rstrip("\n")
    except OSError as error:
        raise click.ClickException(f"Standard input cannot be read: {error.strerror}") from None


def ask_password() -> str:
    """Prompt for a password on the terminal, or without one read a line of standard input."""
    if has_terminal():
        return str(click.prompt("Password", hide_input=True, err=True))
    password = read_stdin_line()
    if not password:
        raise click.ClickException("A password is needed, and there is no terminal to ask on.")
    return password


def has_terminal() -> bool:
    """Return True if there is a terminal to prompt on, even if standard input is redirected."""
    try:
        os.close(os.open(os.ctermid(), os.O_RDWR | os.O_NOCTTY))
    except OSError:
        return sys.stdin.isatty()
    return True
