"""Adds ``--wait`` to the commands that start operations on VMs. ``waiting`` does the waiting."""

import functools
from collections.abc import Callable
from typing import Any

import click

from oned.cli.toolkit.resource import CommandError
lazy from oned.cli.declare import scheduling
lazy from oned.cli.toolkit import waiting
lazy from oned.cli.toolkit.session import Session

_TIMEOUT_SECONDS = 3600


def waitable(function: Callable[..., Any]) -> Callable[..., Any]:
    """Add ``--wait`` and ``--wait-timeout`` to a command whose first argument is a ``Session``."""

    @click.option("--wait", is_flag=True, help="Show progress, and fail if the operation fails")
    @click.option(
        "--wait-timeout",
        type=click.IntRange(1, 10**9),
        metavar="seconds",
        help=f"Wait at most this long (default: {_TIMEOUT_SECONDS} without progress);"
        " implies --wait",
    )
    @functools.wraps(function)
    def wrapper(session: Session, *, wait: bool, wait_timeout: int | None, **kwargs: Any) -> None:
        """Run the command. With either option, then wait for the operations that it started."""
        if not (wait or wait_timeout):
            function(session, **kwargs)
            return
        for option in scheduling.OPTIONS:
            if option.name in kwargs.get("typed", ()):
                raise CommandError(f"--wait cannot be combined with {option.name}.")
        command = functools.partial(function, **kwargs)
        waiting.run(session, command, wait_timeout or _TIMEOUT_SECONDS, is_fixed=bool(wait_timeout))

    return wrapper
