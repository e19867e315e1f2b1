"""The resource commands' shared options, and reading their templates."""

from __future__ import annotations

import functools
import importlib
import os
import sys
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from oned import textfiles
from oned.cli.terminal import read_stdin
from oned.errors import OnedError

if TYPE_CHECKING:
    from oned.cli.declare.program import Program


class CommandError(OnedError):
    """A command failed. The message says why."""


@dataclass(frozen=True, slots=True)
class Resource:
    """One kind of object of the API, by the noun in its program's name."""

    noun: str

    @property
    def program(self) -> Program:
        """The declaration of its command line."""
        declared: Program = importlib.import_module(f"oned.cli.programs.one{self.noun}").PROGRAM
        return declared

    @property
    def word(self) -> str:
        """Its XML element, also used in messages."""
        return self.program.root or self.noun.upper()

    @property
    def prefix(self) -> str:
        """The prefix of its methods."""
        return f"one.{self.program.api or self.noun}"

    @property
    def pool(self) -> str:
        """The method that lists them."""
        return self.program.pool or f"{self.prefix}pool.info"


ZONE = Resource("zone")
USER = Resource("user")
GROUP = Resource("group")


def document_options(function: Callable[..., Any]) -> Callable[..., Any]:
    """``-x``, ``-j``, ``-y``: the command gets ``form``: ``xml``, ``json``, ``yaml`` or None."""

    @click.option("-x", "--xml", "as_xml", is_flag=True, help="Show the resource in XML format")
    @click.option("-j", "--json", "as_json", is_flag=True, help="Show the resource in JSON format")
    @click.option("-y", "--yaml", "as_yaml", is_flag=True, help="Show the resource in YAML format")
    @functools.wraps(function)
    def wrapper(*args: Any, as_xml: bool, as_json: bool, as_yaml: bool, **kwargs: Any) -> Any:
        form = "xml" if as_xml else "json" if as_json else "yaml" if as_yaml else None
        return function(*args, form=form, **kwargs)

    return wrapper


def read_template(path: str | None) -> str:
    """Text of a template from a file, or from standard input when there is no file.

    Raises:
        CommandError: the file cannot be read, or there is nothing to read.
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
    """A text from a file, else from a pipe, else from the editor ($EDITOR, or vi).

    Args:
        path: of the file.
        current: what the editor begins with.
        comment: above it.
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
    """The command line in an environment variable such as EDITOR."""
    import shlex  # noqa: PLC0415 (few commands need it)

    try:
        return shlex.split(os.environ.get(variable, "")) or [default]
    except ValueError as error:
        raise CommandError(f"{variable} is not a valid command line: {error}.") from None


def _edit(text: str) -> str:
    import subprocess  # noqa: PLC0415 (as above)
    import tempfile  # noqa: PLC0415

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
