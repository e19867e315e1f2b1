"""What all commands share: login, output formats, error handling, and their options."""

import asyncio
import json
import math
import sys
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, NoReturn

import click
import yaml

from onezone_operator.errors import (
    Conflict,
    FactsChanged,
    Forbidden,
    Invalid,
    NotFound,
    OperatorError,
    Unavailable,
)
from onezone_operator.kube import KubeReader
from onezone_operator.plugin.topics import TopicGroup

EXIT_UNREAD = 3

_HINTS: tuple[tuple[type[OperatorError], str], ...] = (
    (NotFound, "kubectl onezone status -A"),
    (Forbidden, "kubectl auth can-i --list"),
    (Invalid, "kubectl explain onezone.spec --recursive"),
    (Conflict, "the same command again"),
    (FactsChanged, "the same command again"),
    (Unavailable, "kubectl cluster-info"),
    (OperatorError, "kubectl config get-contexts"),
)
"""The command to suggest after each kind of error."""


@dataclass(frozen=True, slots=True)
class Login:
    """How to reach the cluster."""

    kubeconfig: Path | None
    context: str | None
    namespace: str | None
    seconds: float

    @asynccontextmanager
    async def open(self) -> AsyncIterator[tuple[KubeReader, str]]:
        """Connect to the API server, and yield the client and the namespace to use."""
        reader = KubeReader(
            request_seconds=self.seconds, kubeconfig=self.kubeconfig, context=self.context
        )
        async with reader as kube:
            yield kube, self.namespace or kube.namespace

    def kubectl(self, verb: str, namespace: str) -> list[str]:
        """Return the start of a kubectl command that reaches the same cluster."""
        command = ["kubectl", verb, f"--namespace={namespace}"]
        command += [f"--kubeconfig={self.kubeconfig}"] if self.kubeconfig else []
        return command + ([f"--context={self.context}"] if self.context else [])


def now() -> datetime:
    return datetime.now(UTC)


class Seconds(click.FloatRange):
    """A range of seconds. Click's own range lets nan through."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        """Parse a number of seconds within the range, and reject nan."""
        seconds = super().convert(value, param, ctx)
        if math.isnan(seconds):
            self.fail("nan is not a number of seconds", param, ctx)
        return seconds


class Commands(TopicGroup):
    """A group whose commands end with a message instead of a traceback."""

    def invoke(self, ctx: click.Context) -> Any:
        """Run the command. Print an unexpected exception briefly, and exit with ``EXIT_UNREAD``."""
        try:
            return super().invoke(ctx)
        except click.ClickException, click.Abort, click.exceptions.Exit, BrokenPipeError:
            raise
        except Exception as error:
            click.echo(f"error: {type(error).__name__}: {error}", err=True)
            raise click.exceptions.Exit(EXIT_UNREAD) from error


def run(call: Callable[[], Awaitable[int]]) -> NoReturn:
    """Run a command and exit with its code. After an expected error, suggest a command to try."""

    async def started() -> int:
        """Await ``call()``, as the coroutine that ``asyncio.run`` requires."""
        return await call()

    try:
        code = asyncio.run(started())
    except OperatorError as error:
        hint = next(text for kind, text in _HINTS if isinstance(error, kind))
        click.echo(f"error: {error}\ntry:   {hint}", err=True)
        code = EXIT_UNREAD
    except KeyboardInterrupt:
        code = 130
    sys.exit(code)


def login_options(command: Callable[..., None]) -> Callable[..., None]:
    """Decorate a command with --namespace, --kubeconfig, --context and --request-timeout."""
    for option in (
        click.option(
            "--request-timeout",
            type=Seconds(0.1, 600),
            default=10.0,
            show_default=True,
            help="Timeout of one request to the API server, in seconds.",
        ),
        click.option("--context", help="Context of the kubeconfig."),
        click.option(
            "--kubeconfig",
            type=click.Path(path_type=Path, dir_okay=False, exists=True),
            help="Path of the kubeconfig (default: as kubectl).",
        ),
        click.option("-n", "--namespace", help="Namespace (default: the context's)."),
    ):
        command = option(command)
    return command


def login_from(options: dict[str, Any]) -> Login:
    """Build a ``Login`` from the values of the ``login_options``."""
    return Login(
        options["kubeconfig"], options["context"], options["namespace"], options["request_timeout"]
    )


def output_option(command: Callable[..., None]) -> Callable[..., None]:
    """Decorate a command with --output, which takes table, json or yaml."""
    return click.option(
        "-o",
        "--output",
        type=click.Choice(["table", "json", "yaml"]),
        default="table",
        show_default=True,
        help="Output format.",
    )(command)


def rendered(data: Any, output: str) -> str:
    """Format plain data as JSON if ``output`` is "json", and otherwise as YAML."""
    if output == "json":
        return json.dumps(data, indent=2)
    return yaml.safe_dump(data, sort_keys=False, allow_unicode=True, width=1000).rstrip()
