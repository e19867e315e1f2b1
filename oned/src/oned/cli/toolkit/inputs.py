"""Turns declared parameters into click options, and the user's input into API parameters.

Throughout, ``typed`` is the user's unparsed input, keyed by argument name or ``--long`` option.
"""

import functools
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any
lazy import select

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
from oned.cli.toolkit.resource import ZONE, CommandError, Resource, read_template
from oned.cli.toolkit.zone_argument import zone_argument
lazy from oned.cli.toolkit import zones
lazy from oned.cli.toolkit.session import Session
lazy from oned.template import Template

type Words = Mapping[str, str]
"""What was typed, unchecked, by the name of its argument or option."""

type _Decorator = Callable[[Callable[..., Any]], Callable[..., Any]]

_FILE = Argument("file", default="")
_PIPE_SECONDS = 0.2
"""How long to wait for an optional template: under cron or ssh, a pipe may stay open and empty."""

multiple = click.option(
    "-m", "--multiple", type=click.IntRange(min=1), default=1, metavar="n", help="Create n VMs"
)


def takes(*parameters: Parameter) -> _Decorator:
    """Return a decorator that adds the arguments and options of ``parameters`` to a command.

    The command receives those that the user gave in one keyword argument, ``typed``.
    """
    parts = {f"input_{at}": part for at, part in enumerate(_parts(parameters))}

    def decorate(function: Callable[..., Any]) -> Callable[..., Any]:
        """Wrap ``function``, and declare the click arguments and options on the wrapper."""

        @functools.wraps(function)
        def wrapper(*args: Any, **kwargs: Any) -> Any:
            """Collect the declared arguments and options in ``typed``, and call the command."""
            words = {part.name: kwargs.pop(key) for key, part in parts.items()}
            typed = {name: str(word) for name, word in words.items() if word not in {None, False}}
            return function(*args, typed=typed, **kwargs)

        for key, part in reversed(parts.items()):
            _declare(key, part)(wrapper)
        return wrapper

    return decorate


def _parts(parameters: Iterable[Parameter]) -> Iterator[Typed]:
    """Yield the individual arguments, options and flags that ``parameters`` consist of."""
    for parameter in parameters:
        if isinstance(parameter, TemplateFile) and FILE not in parameter.parts:
            yield _FILE
        if isinstance(parameter, Choice | Composed | TemplateFile):
            yield from parameter.parts
        elif isinstance(parameter, Typed):
            yield parameter


def _declare(key: str, part: Typed) -> _Decorator:
    """Return the click decorator for an argument, option or flag, passed on as ``key``."""
    if isinstance(part, Argument):
        if part.of == ZONE.noun:
            return zone_argument(key, metavar=part.name)
        return argument(key, metavar=part.name, required=part.default is None)
    names = filter(None, (part.short, part.name, key))
    if isinstance(part, Flag):
        return click.option(*names, is_flag=True, help=part.description)
    # Not click's "required": --dry needs no datastore.
    about = part.description + ("  [required]" if part.default is None else "")
    settings: dict[str, Any] = {"is_flag": False, "flag_value": part.bare} if part.bare else {}
    if "," in part.value:
        settings |= {"multiple": True, "callback": _joined}
    return click.option(*names, metavar=part.value, help=about, **settings)


def _joined(_context: click.Context, _option: click.Parameter, lists: Sequence[str]) -> str | None:
    """Join the values of a repeated option into one list. Return None if it was not given."""
    return ",".join(lists) if lists else None


def values(session: Session, parameters: Iterable[Parameter], typed: Words) -> list[Scalar]:
    """Convert the user's input to the values of an API call, without the object's ID.

    Names are resolved to IDs through the API. Templates may be read from files or standard input.

    Raises:
        CommandError: something is missing, malformed, or names no object.
    """
    result: list[Scalar] = []
    for parameter in parameters:
        match parameter:
            case Argument() | Option() | Flag():
                value = _value(session, parameter, typed)
                result += value if isinstance(value, tuple) else [value]
            case Choice():
                result.append(_chosen(parameter, typed))
            case Composed():
                result.append(_composed(session, parameter.parts, parameter.compose, typed))
            case TemplateFile():
                result.append(template(session, parameter, typed))
            case Placeholder():
                pass
            case _:
                result.append(parameter)
    return result


def with_member_id(
    session: Session, resource: Resource, identity: str, member: Member, typed: Words
) -> Words:
    """Return ``typed`` with the name of an object's part, such as a snapshot, replaced by its ID.

    ``identity`` names the object, and ``member`` says which parameter names the part.

    Raises:
        CommandError: no part, or more than one, has that name.
    """
    word = typed.get(member.parameter)
    if word is None or word.removeprefix("-").isdecimal():
        return typed
    document = session.document(f"{resource.prefix}.info", session.identify(resource, identity))
    variables: dict[str, Any] = {name: text for name, text in typed.items() if name.isidentifier()}
    is_valid = all(text.isprintable() for text in typed.values())
    ids: Any = document.xpath(member.xpath, word=word, **variables) if is_valid else []
    if len(ids) != 1:
        problem = "several have that name, so give its ID" if ids else "none has that name"
        raise CommandError(f'Invalid {member.parameter} "{word}": {problem}.')
    return {**typed, member.parameter: ids[0].text}


def _value(session: Session, part: Typed, typed: Words) -> Scalar | tuple[Scalar, ...]:
    """Return the API value of one argument, option or flag, or its default if it was not given.

    Raises:
        CommandError: the input is required but missing, is invalid, or names no object.
    """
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
        return zones.identify_in(session, typed[part.zone], Resource(part.of), word)
    if part.of:
        return session.identify(Resource(part.of), word)
    try:
        return part.convert(word)
    except ValueError as error:
        raise CommandError(f'Invalid {part.name} "{word}": {error}.') from None


def _chosen(choice: Choice, typed: Words) -> Scalar:
    """Return the value of the one flag of ``choice`` that was given, or else the default.

    Raises:
        CommandError: several were given, or none and there is no default.
    """
    chosen = [flag.value for flag in choice.parts if flag.name in typed]
    if len(chosen) == 1:
        return chosen[0]
    if chosen or choice.default is None:
        raise CommandError(f"Give one of {', '.join(flag.name for flag in choice.parts)}.")
    return choice.default


def _composed(
    session: Session, parts: Iterable[Typed], compose: Callable[[Given], str], typed: Words
) -> str:
    """Convert the input for ``parts``, and return the text that ``compose`` builds from it.

    A ``ValueError`` from ``compose`` is raised as ``CommandError``.
    """
    needed = [part for part in parts if part.name in typed or part.default is None]
    try:
        return compose({part.name: _value(session, part, typed) for part in needed})
    except ValueError as error:
        raise CommandError(str(error)) from None


def template(
    session: Session, declared: TemplateFile, typed: Words, *, required: bool = True
) -> str:
    """Return template text from the named file, from the options, or else from standard input.

    ``--name`` overrides the template's NAME. If the command can build a template from options,
    standard input is optional when ``--name`` is given or ``required`` is False. It is then read
    only if data is waiting there.

    Raises:
        CommandError: a file is combined with other options, or the input is missing or invalid.
    """
    path = typed.get(FILE.name if FILE in declared.parts else _FILE.name)
    if declared.compose is None:
        return read_template(path)
    options = [
        part.name for part in declared.parts if part.name in typed and part not in {NAME, FILE}
    ]
    if path is not None and options:
        raise CommandError(f"A template file cannot be combined with {', '.join(options)}.")
    name = typed.get(NAME.name) if NAME in declared.parts else None
    is_optional = path is None and (name or not required)
    if options or (is_optional and not _is_piped()):
        return _composed(session, declared.parts, declared.compose, typed)
    text = read_template(path)
    if not name:
        return text
    named = Template.parse(text)
    named.set("NAME", name)
    return named.to_text()


def _is_piped() -> bool:
    """Return True if standard input is no terminal, and is readable within ``_PIPE_SECONDS``."""
    return not sys.stdin.isatty() and bool(select.select([sys.stdin], [], [], _PIPE_SECONDS)[0])
