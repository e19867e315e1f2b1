"""Gives click programs OpenNebula's usage texts, error messages and exit codes.

The exit code is 0 for success, and 255 (-1) for every error: a refused call, an unreachable server
or wrong usage. Errors go to standard error.
"""

import inspect
import os
import sys
import textwrap
from collections.abc import Callable, Sequence
from typing import Any, NoReturn
lazy from difflib import get_close_matches

import click

from oned import __version__
from oned.base.constants import OPENNEBULA_VERSION
from oned.base.errors import OnedError
from oned.cli.abbreviations import Abbreviating, Group
from oned.cli.lazy_commands import LazyCommands
from oned.cli.terminal import drop_unwritable_output, echo, prepare_streams
from oned.cli.topics import EVERYDAY, example
lazy from oned.model.calls import failures
lazy from oned.template.types import BOOLEAN

EXIT_ERROR = 255

_SYNONYMS = (
    "resume start boot poweron power-on unpause wake",
    "terminate delete destroy remove rm del",
    "poweroff shutdown halt power-off kill",
    "reboot restart reset",
    "suspend pause",
    "list ls ps",
    "show info get describe inspect status",
    "create add new allocate",
    "instantiate launch run",
    "clone copy cp",
    "update edit modify set",
    "migrate move livemigrate",
    "flush drain evacuate",
    "snapshot-create snapshot",
    "log logs",
    "passwd password",
)
"""Each line has a command, and then the verbs that other tools use for it."""

_AFTER_FAILED_LOGIN = """\
Check the name and password: they come from --user, the file that ONE_AUTH names, or
~/.one/one_auth. If that file has a token that has expired, get another: oneuser login NAME"""
_AFTER_DISABLED_ZONE = "An administrator can enable the zone again with: onezone enable"


def version_text(program: str) -> str:
    """Return the line that ``--version`` prints."""
    return f"{program} {__version__} (API of OpenNebula {OPENNEBULA_VERSION})"


def _print_version(context: click.Context, _parameter: click.Parameter, given: bool) -> None:
    """Print the version and exit, if ``--version`` was given."""
    if given and not context.resilient_parsing:
        echo(version_text(context.find_root().info_name or "oned"))
        context.exit()


def _version_option() -> click.Option:
    return click.Option(
        ["-V", "--version"],
        is_flag=True,
        is_eager=True,
        expose_value=False,
        callback=_print_version,
        help="Show version and copyright information",
    )


class ArityError(click.UsageError):
    """Too few or too many arguments; shown with the usage of the command."""

    def text(self) -> str:
        """Return the error message, followed by the command's help."""
        return f"{self.message}\n\n{self.ctx.get_help()}" if self.ctx else self.message


class ResourceCommand(Abbreviating):
    """One subcommand, with OpenNebula's usage text and its message for missing arguments."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.params.append(_version_option())
        self.context_settings.setdefault("help_option_names", ["-h", "--help"])

    @property
    def arguments(self) -> list[click.Argument]:
        return [param for param in self.params if isinstance(param, click.Argument)]

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Parse ``args`` as click does, but report missing or extra arguments in OpenNebula's
        words.

        An OpenNebula option that is not implemented is reported as not supported yet.
        """
        try:
            rest = super().parse_args(ctx, args)
        except click.MissingParameter as error:
            if not isinstance(error.param, click.Argument):
                raise
            needed = sum(argument.required for argument in self.arguments)
            count = "one parameter to run" if needed == 1 else f"{needed} parameters to run."
            raise ArityError(f"Command {self.name} requires {count}", ctx) from None
        except click.NoSuchOption as error:
            if error.option_name in self.later:
                raise _unsupported(ctx, error.option_name) from None
            raise _unknown_option(ctx, error) from None
        except click.UsageError as error:
            if not error.message.startswith("Got unexpected extra argument"):
                raise
            expected = " ".join(map(_metavar, self.arguments)) or "none"
            raise ArityError(
                f"Wrong number of arguments\nThe arguments should be: {expected}", ctx
            ) from None
        return rest

    @property
    def usage(self) -> str:
        """The command's name and arguments."""
        return usage_of(self)

    def get_help(self, ctx: click.Context) -> str:
        """Return the command's help text: usage, description, example and options."""
        described = inspect.cleandoc(self.help or "").splitlines()
        lines = ["## USAGE", self.usage, *(f"        {line}".rstrip() for line in described)]
        if line := example(ctx):
            lines += ["", "## EXAMPLE", f"        {line}"]
        return "\n".join([*lines, "", *_options(self, ctx)])


class ResourceGroup(Group):
    """A program whose subcommands act on one kind of resource."""

    command_class = ResourceCommand
    later: Sequence[str] = ()
    """Commands of OpenNebula that are reported as unsupported unless the group has them."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.commands: LazyCommands = LazyCommands(self.commands)
        self.summaries: dict[str, list[str]] = {}
        """The ``summary`` of commands that are too costly to create only for the help."""
        self.params.append(_version_option())
        self.context_settings.setdefault("help_option_names", ["-h", "--help"])

    @property
    def usage(self) -> str:
        """The usage line of a group that is nested in a program: ``NAME <command>``."""
        return usage_of(self)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        """Look up a subcommand.

        Raise a usage error for an OpenNebula command that is not supported yet, and for a familiar
        verb whose command has another name here.
        """
        if cmd_name not in self.commands and not ctx.resilient_parsing:
            if cmd_name in self.later:
                raise _unsupported(ctx, cmd_name)
            synonyms = next((verbs for verbs in map(str.split, _SYNONYMS) if cmd_name in verbs), [])
            if meant := next(filter(self.commands.__contains__, synonyms), None):
                raise click.UsageError(f"No such command '{cmd_name}'. Did you mean '{meant}'?")
        return super().get_command(ctx, cmd_name)

    def get_help(self, ctx: click.Context) -> str:
        """Return the group's help text: synopsis, options, and the commands by topic."""
        lines = ["## SYNOPSIS", "", f"{ctx.command_path} <command> [<args>] [<options>]", ""]
        lines += [*_options(self, ctx), "", "## COMMANDS", ""]
        topics = self.topics()
        for title, topic in topics.items():
            if len(topics) > 1:
                lines += [f"### {title}", ""]
            for name, line in topic.items():
                lines += self.summaries.get(name) or summary(self.commands[name])
                lines += [f"        Example: {line}", ""] if title == EVERYDAY else [""]
        if missing := sorted(set(self.later) - set(self.commands)):
            names = f"Not supported yet: {', '.join(missing)}."
            lines += [textwrap.fill(names, 100, break_on_hyphens=False), ""]
        return "\n".join([*lines, f"Options of a command: {ctx.command_path} <command> --help"])


def summary(command: click.Command) -> list[str]:
    """Return a command's lines in its program's help. A hidden command has none."""
    if command.hidden:
        return []
    paragraph = inspect.cleandoc(command.help or "").partition("\n\n")[0]
    return [f"* {usage_of(command)}", *(f"        {line}" for line in paragraph.splitlines())]


def _unsupported(ctx: click.Context, word: str) -> click.UsageError:
    """Return the error which says that the command or option ``word`` is not supported yet."""
    path = ctx.command_path
    return click.UsageError(f"{path} {word} is not supported yet. See: {path} --help")


def _unknown_option(ctx: click.Context, error: click.NoSuchOption) -> click.UsageError:
    """Return the error for an unknown option, which suggests similar options or else the help.

    Click counts the dashes as a likeness, and so would suggest --user for --size.
    """
    typed = error.option_name.lstrip("-")
    options = error.possibilities or ()
    if similar := [name for name in options if get_close_matches(typed, [name.lstrip("-")])]:
        return click.NoSuchOption(error.option_name, possibilities=similar, ctx=ctx)
    return click.UsageError(f"{error.message} See: {ctx.command_path} --help")


def _options(command: click.Command, ctx: click.Context) -> list[str]:
    """Return the lines of the help's OPTIONS section, or none if there are no options."""
    options = [param for param in command.get_params(ctx) if isinstance(param, click.Option)]
    records = filter(None, (option.get_help_record(ctx) for option in options))
    lines = [f"     {names:<27} {meaning}".rstrip() for names, meaning in records]
    return ["## OPTIONS", *lines] if lines else []


def usage_of(command: click.Command) -> str:
    """Return the command's name and positional arguments, as one line of help."""
    if isinstance(command, click.Group):
        return f"{command.name} <command>"
    arguments = (param for param in command.params if isinstance(param, click.Argument))
    return " ".join([command.name or "", *map(_metavar, arguments)])


def _metavar(argument: click.Argument) -> str:
    """Return ``<name>`` for a required argument, or ``[<name>]`` for an optional one."""
    name = argument.metavar or argument.name or ""
    if name.startswith("[") and name.endswith("]"):
        name = name[1:-1]
    name = name.strip("<>")
    return f"<{name}>" if argument.required else f"[<{name}>]"


def argument(
    name: str, *, required: bool = True, metavar: str | None = None, **settings: Any
) -> Callable[..., Any]:
    """Return a decorator that adds a positional argument, shown as ``<name>`` or ``[<name>]``."""
    shown = metavar or name
    return click.argument(name, required=required, metavar=f"<{shown}>", **settings)


def run(
    command: click.Command,
    program: str,
    arguments: Sequence[str] | None = None,
    *,
    failure: int = EXIT_ERROR,
) -> NoReturn:
    """Run a program, and end the process with its exit code.

    An unexpected exception is printed as a short message and exits with ``failure``. With ONE_DEBUG
    it is raised instead.
    """
    try:
        sys.exit(exit_code(command, program, arguments, failure=failure))
    except Exception as error:
        if _wants_traceback():
            raise
        echo(f"{program} failed unexpectedly: {type(error).__name__}: {error}", err=True)
        echo("To report this, run it again with ONE_DEBUG=1.", err=True)
        sys.exit(failure)


def _wants_traceback() -> bool:
    """Return True if the environment variable ONE_DEBUG is on."""
    return BOOLEAN.read(os.environ.get("ONE_DEBUG", ""), False)


def exit_code(
    command: click.Command,
    program: str,
    arguments: Sequence[str] | None = None,
    *,
    failure: int = EXIT_ERROR,
) -> int:
    """Run a program and return its exit code.

    An expected error gives ``failure``, and is printed unless it is an abort or a broken pipe. With
    ONE_DEBUG, I/O and encoding errors are raised instead.
    """
    prepare_streams()
    try:
        result = command.main(arguments, prog_name=program, standalone_mode=False)
    except click.exceptions.NoArgsIsHelpError as error:
        echo(error.ctx.get_help())
        return 0
    except ArityError as error:
        echo(error.text(), err=True)
        return failure
    except click.ClickException as error:
        echo(error.format_message(), err=True)
        return failure
    except click.Abort:
        echo("", err=True)
        return failure
    except (OSError, UnicodeError) as error:
        if _wants_traceback():
            raise
        drop_unwritable_output()
        if not isinstance(error, BrokenPipeError):
            echo(f"{program}: {_cause(error)}", err=True)
        return failure
    except OnedError as error:
        echo(str(error), err=True)
        print_next_step(error)
        return failure
    return result if isinstance(result, int) else 0


def print_next_step(error: OnedError) -> None:
    """Print what to do after a refusal whose text is fixed, because clients compare all of it."""
    if str(error).endswith(failures.UNAUTHENTICATED):
        echo(_AFTER_FAILED_LOGIN, err=True)
    elif str(error).endswith(failures.ZONE_DISABLED):
        echo(_AFTER_DISABLED_ZONE, err=True)


def _cause(error: OSError | UnicodeError) -> str:
    """Describe an I/O or encoding error for the user."""
    if isinstance(error, UnicodeEncodeError | UnicodeDecodeError):
        return f"an argument, a variable or an input is not valid {error.encoding.upper()}"
    if isinstance(error, OSError) and error.strerror:
        return f"{error.filename}: {error.strerror}" if error.filename else error.strerror
    return str(error) or type(error).__name__
