"""Turns declared parameters into options and arguments, and what was typed into their values."""

from __future__ import annotations

import functools
import select
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import TYPE_CHECKING, Any, TypeAlias

import click

from oned.cli.command import argument
from oned.cli.declare.parameters import (
    FILE,
    NAME,
    Argument,
    Choice,
    Composed,
    Flag,
    Given,
    Option,
    Parameter,
    Placeholder,
    Scalar,
    TemplateFile,
    Typed,
)
from oned.cli.declare.program import Member
from oned.cli.toolkit.resource import CommandError, Resource, read_template

if TYPE_CHECKING:
    from oned.cli.toolkit.session import Session

Words: TypeAlias = Mapping[str, str]
"""What was typed, unchecked, by the name of its argument or option."""

_Decorator: TypeAlias = Callable[[Callable[..., Any]], Callable[..., Any]]

_FILE = Argument("file", default="")
_PIPE_SECONDS = 0.2
"""How long to wait for an optional template: under cron or ssh, a pipe may stay open and empty."""

multiple = click.option(
    "-m", "--multiple", type=click.IntRange(min=1), default=1, metavar="n", help="Create n VMs"
)


def takes(*parameters: Parameter) -> _Decorator:
    """Give a command the arguments and options of ``parameters``. It gets them as ``typed``."""
    parts = {f"input_{at}": part for at, part in enumerate(_parts(parameters))}

    def decorate(function: Callable[..., Any]) -> Callable[..., Any]:
        @functools.wraps(function)
        def wrapper(*args: Any, **given: Any) -> Any:
            words = {part.name: given.pop(key) for key, part in parts.items()}
            typed = {name: str(word) for name, word in words.items() if word not in {None, False}}
            return function(*args, typed=typed, **given)

        for key, part in reversed(parts.items()):
            _declare(key, part)(wrapper)
        return wrapper

    return decorate


def _parts(parameters: Iterable[Parameter]) -> Iterator[Typed]:
    for each in parameters:
        if isinstance(each, TemplateFile) and FILE not in each.parts:
            yield _FILE
        if isinstance(each, Choice | Composed | TemplateFile):
            yield from each.parts
        elif isinstance(each, Typed):
            yield each


def _declare(key: str, part: Typed) -> _Decorator:
    if isinstance(part, Argument):
        return argument(key, metavar=part.name, required=part.default is None)
    names = filter(None, (part.short, part.name, key))
    if isinstance(part, Flag):
        return click.option(*names, is_flag=True, help=part.description)
    # Not click's "required": --dry needs no datastore.
    about = part.description + ("  [required]" if part.default is None else "")
    bare: dict[str, Any] = {"is_flag": False, "flag_value": part.bare} if part.bare else {}
    return click.option(*names, metavar=part.value, help=about, **bare)


def values(session: Session, parameters: Iterable[Parameter], typed: Words) -> list[Scalar]:
    """The parameters of the call, without the object's id.

    Raises:
        CommandError: something is missing, malformed, or names no object.
    """
    found: list[Scalar] = []
    for each in parameters:
        match each:
            case Argument() | Option() | Flag():
                value = _value(session, each, typed)
                found += value if isinstance(value, tuple) else [value]
            case Choice():
                found.append(_chosen(each, typed))
            case Composed():
                found.append(_composed(session, each.parts, each.compose, typed))
            case TemplateFile():
                found.append(template(session, each, typed))
            case Placeholder():
                pass
            case _:
                found.append(each)
    return found


def with_member_id(
    session: Session, resource: Resource, identity: str, member: Member, typed: Words
) -> Words:
    """Replace the name of a member with its ID."""
    word = typed.get(member.parameter)
    if word is None or word.removeprefix("-").isdecimal():
        return typed
    found = session.document(f"{resource.prefix}.info", session.identify(resource, identity))
    variables: dict[str, Any] = {name: it for name, it in typed.items() if name.isidentifier()}
    is_valid = all(it.isprintable() for it in typed.values())
    ids: Any = found.xpath(member.xpath, word=word, **variables) if is_valid else []
    if len(ids) != 1:
        problem = "several have that name, so give its ID" if ids else "none has that name"
        raise CommandError(f'Invalid {member.parameter} "{word}": {problem}.')
    return {**typed, member.parameter: ids[0].text}


def _value(session: Session, part: Typed, typed: Words) -> Scalar | tuple[Scalar, ...]:
    if part.name not in typed:
        if part.default is None:
            raise CommandError(f"The option {part.name} is required.")
        return part.default
    if isinstance(part, Flag):
        return part.value
    word = typed[part.name]
    if isinstance(part, Argument) and word in part.words:
        return part.words[word]
    if isinstance(part, Option) and part.is_file and word != part.bare:
        word = read_template(word).strip()
    if isinstance(part, Argument) and part.zone:
        from oned.cli.toolkit import zones  # noqa: PLC0415 (help needs no client)

        return zones.identify_in(session, typed[part.zone], Resource(part.of), word)
    if part.of:
        return session.identify(Resource(part.of), word)
    try:
        return part.convert(word)
    except ValueError as error:
        raise CommandError(f'Invalid {part.name} "{word}": {error}.') from None


def _chosen(choice: Choice, typed: Words) -> Scalar:
    chosen = [flag.value for flag in choice.parts if flag.name in typed]
    if len(chosen) == 1:
        return chosen[0]
    if chosen or choice.default is None:
        raise CommandError(f"Give one of {', '.join(flag.name for flag in choice.parts)}.")
    return choice.default


def _composed(
    session: Session, parts: Iterable[Typed], compose: Callable[[Given], str], typed: Words
) -> str:
    needed = [part for part in parts if part.name in typed or part.default is None]
    try:
        return compose({part.name: _value(session, part, typed) for part in needed})
    except ValueError as error:
        raise CommandError(str(error)) from None


def template(
    session: Session, declared: TemplateFile, typed: Words, *, required: bool = True
) -> str:
    """The template in the file, or that the options describe, or else on standard input."""
    path = typed.get(FILE.name if FILE in declared.parts else _FILE.name)
    if declared.compose is None:
        return read_template(path)
    options = [it.name for it in declared.parts if it.name in typed and it not in {NAME, FILE}]
    if path is not None and options:
        raise CommandError(f"A template file cannot be combined with {', '.join(options)}.")
    name = typed.get(NAME.name) if NAME in declared.parts else None
    is_optional = path is None and (name or not required)
    if options or (is_optional and not _is_piped()):
        return _composed(session, declared.parts, declared.compose, typed)
    text = read_template(path)
    if not name:
        return text
    from oned.template import Template  # noqa: PLC0415 (--help needs no XML parser)

    named = Template.parse(text)
    named.set("NAME", name)
    return named.to_text()


def _is_piped() -> bool:
    return not sys.stdin.isatty() and bool(select.select([sys.stdin], [], [], _PIPE_SECONDS)[0])
