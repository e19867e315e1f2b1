"""Names the kinds of API objects, such as hosts, and reads their templates from the user."""

import functools
import importlib
import os
import sys
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any
lazy import shlex
lazy import subprocess
lazy import tempfile

import click

from oned.base import textfiles
from oned.base.errors import OnedError
from oned.cli.terminal import read_stdin
lazy from oned.cli.declare.program import Program


class CommandError(OnedError):
    """A command failed. The message says why."""


@dataclass(frozen=True, slots=True)
class Resource:
    """One kind of object of the API, by the noun in its program's name."""

    noun: str

    @property
    def program(self) -> Program:
        """The declaration of the resource's command-line program, imported on demand."""
        declared: Program = importlib.import_module(f"oned.cli.programs.one{self.noun}").PROGRAM
        return declared

    @property
    def word(self) -> str:
        """The XML tag of one object, such as ``HOST``, which messages also use."""
        return self.program.root or self.noun.upper()

    @property
    def prefix(self) -> str:
        """The prefix of the resource's API methods, such as ``one.host``."""
        return f"one.{self.program.api or self.noun}"

    @property
    def pool(self) -> str:
        """The API method that lists the objects, such as ``one.hostpool.info``."""
        return self.program.pool or f"{self.prefix}pool.info"


ZONE = Resource("zone")
USER = Resource("user")
GROUP = Resource("group")


def document_options(function: Callable[..., Any]) -> Callable[..., Any]:
    """Add the output options ``-x``, ``-j`` and ``-y`` to a command.

    The command receives the choice as ``form``: "xml", "json", "yaml" or None.
    """

    @click.option("-x", "--xml", "as_xml", is_flag=True, help="Show the resource in XML format")
    @click.option("-j", "--json", "as_json", is_flag=True, help="Show the resource in JSON format")
    @click.option("-y", "--yaml", "as_yaml", is_flag=True, help="Show the resource in YAML format")
    @functools.wraps(function)
    def wrapper(*args: Any, as_xml: bool, as_json: bool, as_yaml: bool, **kwargs: Any) -> Any:
        """Call the command with ``form`` in place of the three flags."""
        form = "xml" if as_xml else "json" if as_json else "yaml" if as_yaml else None
        return function(*args, form=form, **kwargs)

    return wrapper


def read_template(path: str | None) -> str:
    """Read a template's text from the file ``path``, or from standard input if that is None.

    Raises:
        CommandError: the file cannot be read, or ``path`` is None and standard input is a terminal.
    """
    if path is None:
        if sys.stdin.isatty():
            raise CommandError("A file is needed, or a template on standard input.")
        return read_stdin()
    try:
        return textfiles.read_text(Path(path))
    except OSError as error:
        raise CommandError(f"{path} cannot be read: {error.strerror}") from None


def edited(path: str | None, current: Callable[[], str], *, comment: str = "") -> str:
    """Return text from a file, else from a pipe, else from the user's editor ($EDITOR, or vi).

    Args:
        path: the file, if one was given.
        current: returns the text that the editor starts with.
        comment: shown above that text, as ``#`` lines.
    """
    if path is not None:
        return read_template(path)
    if not sys.stdin.isatty():
        text = read_stdin()
        if text.strip():
            return text
    head = "".join(f"# {line}".rstrip() + "\n" for line in comment.splitlines())
    text = current()
    return _edit(f"{head}{text}\n" if text else head)


def program_from(variable: str, default: str) -> list[str]:
    """Split the command line in an environment variable such as EDITOR; ``[default]`` if unset."""
    try:
        return shlex.split(os.environ.get(variable, "")) or [default]
    except ValueError as error:
        raise CommandError(f"{variable} is not a valid command line: {error}.") from None


def _edit(text: str) -> str:
    """Open ``text`` in the user's editor and return the result, or raise ``CommandError``."""
    editor = program_from("EDITOR", "/usr/bin/vi")
    with tempfile.TemporaryDirectory(prefix="one-") as directory:
        path = Path(directory) / "template"
        path.write_text(text, encoding="utf-8")
        try:
            finished = subprocess.run([*editor, str(path)], check=False)  # noqa: S603
        except OSError as error:
            raise CommandError(f"The editor {editor[0]} does not start: {error.strerror}") from None
        if finished.returncode != 0:
            raise CommandError(f"The editor ended with {finished.returncode}; nothing is changed.")
        return read_template(str(path))
