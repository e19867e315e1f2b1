"""Declares how command-line arguments, options and flags map to an API method's parameters."""

import re
import sys
from collections.abc import Callable, Mapping
from enum import Enum
from typing import Any, NamedTuple

lazy from oned.template import Template, Vector
lazy from oned.template.types import BadValue, Size

type Scalar = str | int | bool

type Given = Mapping[str, Any]
"""Values of the options and arguments that were typed, by ``--long`` form or name."""

type Convert = Callable[[str], Scalar | tuple[Scalar, ...]]
"""Converts a word into one or several parameters. Its ``ValueError`` says what is expected."""


class Argument(NamedTuple):
    """A positional argument.

    Attributes:
        name: in the usage.
        of: the resource that it names, by id or name.
        default: what the method gets without it; None if it is required.
        convert: checks and converts what was typed.
        words: values of words with a special meaning.
        zone: the name of another argument, which says in which zone to look up the object.
    """

    name: str
    of: str = ""
    default: Scalar | None = None
    convert: Convert = str
    words: Mapping[str, Scalar] = {}
    zone: str = ""


class Option(NamedTuple):
    """An option with a value. ``of``, ``default`` and ``convert`` are as in ``Argument``.

    Attributes:
        short: ``-c``, or empty.
        name: ``--cluster``.
        value: what follows it, in the usage. With a comma, it is a list that can be repeated.
        description: for ``--help``.
        is_file: the value names a file, whose content is passed instead.
        bare: what the option means without a value; None if it needs one.
    """

    short: str
    name: str
    value: str
    description: str
    of: str = ""
    default: Scalar | None = ""
    convert: Convert = str
    is_file: bool = False
    bare: str | None = None


class Flag(NamedTuple):
    """An option without a value: the method gets ``value`` with it, and ``default`` without."""

    short: str
    name: str
    description: str
    value: Scalar = True
    default: Scalar = False


Typed = Argument | Option | Flag


class Choice(NamedTuple):
    """Flags that exclude each other. One is required unless there is a ``default``."""

    parts: tuple[Flag, ...]
    default: Scalar | None = None


class Composed(NamedTuple):
    """A text that ``compose`` makes from several arguments and options."""

    parts: tuple[Typed, ...]
    compose: Callable[[Given], str]


class TemplateFile(NamedTuple):
    """A template from a file or a pipe, or else composed from options."""

    parts: tuple[Option | Flag, ...] = ()
    compose: Callable[[Given], str] | None = None


class Placeholder(Enum):
    """Marks the place of the object's id, in a method that does not take it first."""

    ID = "id"


type Parameter = Typed | Choice | Composed | TemplateFile | Placeholder | Scalar

NAME = Option("", "--name", "name", "Its name")
"""The one option of a ``TemplateFile`` that can be combined with a file."""

FILE = Option("-f", "--file", "file", "A file with the template")
"""As a part of a ``TemplateFile``, it takes the place of the file argument."""


def integer(word: str) -> int:
    """Parse a non-negative integer of at most nine digits, which fits XML-RPC."""
    if not re.fullmatch(r"[0-9]{1,9}", word):
        raise ValueError("expected a whole number")
    return int(word)


def megabytes(word: str) -> int:
    """Parse a size such as ``512`` (MB) or ``1.5G``, and return it in megabytes.

    A fraction of a megabyte is rounded down, and a plus sign ignored, each with a warning. An
    invalid size raises ``ValueError``.
    """
    if decimal := re.fullmatch(r"([0-9]{1,6}\.[0-9]{1,20})([mgt])b?", word.strip().lower()):
        size, rest = divmod(float(decimal[1]) * 1024 ** "mgt".index(decimal[2]), 1)
        if size and rest:
            sys.stderr.write(f"Warning: {decimal[0]} is rounded down to {int(size)} MB.\n")
            return int(size)
    try:
        size_mb = Size().parse(word)
    except BadValue as error:
        raise ValueError(f"expected a size that is {error}") from None
    if caveat := Size().caveat(word):
        sys.stderr.write(f"Warning: {caveat}.\n")
    return size_mb


def permission_bits(word: str) -> tuple[int, ...]:
    """Convert three octal digits, such as 640, to the nine bits that ``chmod`` methods take."""
    if not re.fullmatch(r"[0-7]{3}", word):
        raise ValueError("expected three octal digits such as 640")
    return tuple(int(bit) for bit in f"{int(word, 8):09b}")


def attributes(given: Given, **options: str) -> dict[str, str]:
    """Return the values of the options in ``given``, keyed by template attribute.

    ``options`` maps attributes to option names, as in ``attributes(given, CPU="--cpu")``.
    """
    return {name: str(given[option]) for name, option in options.items() if option in given}


def template_text(*pairs: tuple[str, str | Mapping[str, str]]) -> str:
    """Format (name, value) pairs as the text of an OpenNebula template.

    A mapping becomes a vector attribute, ``NAME = [KEY = value, ...]``. An empty mapping is
    omitted.
    """
    template = Template()
    for name, value in pairs:
        if isinstance(value, str):
            template.add(name, value)
        elif value:
            template.add(name, Vector(value))
    return template.to_text()
