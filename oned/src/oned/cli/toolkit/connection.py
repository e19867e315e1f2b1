"""The options that say which front-end a command calls, and as which user."""

import functools
import os
from collections.abc import Callable
from typing import Any

import click

from oned.cli.credentials import DEFAULT_ENDPOINT, find_endpoint, find_session, has_local_tls
from oned.cli.terminal import ask_password
from oned.cli.toolkit.zone_argument import ZoneArgument
lazy from oned.cli.client import Client, client_from_environment
lazy from oned.cli.failover import with_failover
lazy from oned.cli.toolkit import own_zone, zones
lazy from oned.cli.toolkit.session import Session


def usual_client(endpoint: str | None, session: str) -> Client:
    """Return a client for ``endpoint``, or else for the front-end that the environment names.

    If nothing names one, that is this machine's server.
    """
    url = find_endpoint(os.environ, endpoint=endpoint)
    client = with_failover(client_from_environment(os.environ, url, session))
    if url is DEFAULT_ENDPOINT and has_local_tls(os.environ):
        return own_zone.with_tls(client)
    return client


def connected(function: Callable[..., Any]) -> Callable[..., Any]:
    """Give a command the connection options, and a ``Session`` as its first argument."""
    # Leave ``-v`` to a command that uses it, as ``onehost create`` does for a driver.
    short = all(
        "-v" not in parameter.opts for parameter in getattr(function, "__click_params__", ())
    )

    @click.option(*(["-v"] if short else []), "--verbose", is_flag=True, help="Verbose mode")
    @click.option(
        "--user", "caller", metavar="name", help="User name used to connect to OpenNebula"
    )
    @click.option(
        "--password", "secret", metavar="password", help="Password to authenticate with OpenNebula"
    )
    @click.option("--endpoint", metavar="endpoint", help="URL of the OpenNebula XML-RPC front-end")
    @click.option("--zone", "in_zone", metavar="zone", help="Call this zone of the federation")
    @functools.wraps(function)
    def wrapper(
        *args: Any,
        verbose: bool,
        caller: str | None,
        secret: str | None,
        endpoint: str | None,
        in_zone: str | None,
        **kwargs: Any,
    ) -> Any:
        """Call the command with a ``Session`` in place of the connection options."""

        def connect(name: str | None = caller, password: str | None = secret) -> Client:
            """Return a client for the chosen server or zone, prompting for a password if needed."""
            if name is not None and password is None:
                password = ask_password()
            client = usual_client(endpoint, find_session(os.environ, user=name, password=password))
            if in_zone is None:
                return client
            current = Session(lambda: client)
            return zones.enter(current, zones.find(current, in_zone)).client

        is_directed = bool(endpoint) or in_zone is not None
        session = Session(connect, verbose=verbose, is_directed=is_directed)
        context = click.get_current_context()
        for parameter in context.command.params:
            if isinstance(parameter, ZoneArgument):
                kwargs = parameter.filled(context, session, kwargs)
        return function(session, *args, **kwargs)

    return wrapper
