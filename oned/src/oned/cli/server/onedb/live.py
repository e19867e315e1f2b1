"""Helpers for the commands that work through a running zone."""

import os
import sys
import time
from pathlib import Path

import click

from oned.cli.client import Client
from oned.cli.credentials import find_session
from oned.cli.settings import default_path
from oned.cli.terminal import echo
from oned.cli.toolkit import own_zone
from oned.cli.toolkit.connection import usual_client

ID = click.IntRange(0, 2**31 - 1)
PROGRESS_SECONDS = 2.0

endpoint_option = click.option(
    "--endpoint",
    metavar="URL",
    help="XML-RPC endpoint of the zone; unless given, this machine's zone, or else ONE_XMLRPC",
)


def connect(endpoint: str | None, config_path: Path | None = None) -> Client:
    """Return a client with the credentials of ONE_AUTH, by default for this machine's zone."""
    client = usual_client(endpoint, find_session(os.environ))
    return client if endpoint else own_zone.client_for(client, config_path or default_path())


class Progress:
    """Reports the progress of a long task on standard error. A short one prints nothing."""

    def __init__(self) -> None:
        self._due = time.monotonic() + PROGRESS_SECONDS

    def __call__(self, stage: str, done: int, total: int | None = None) -> None:
        """Print ``stage: done of total``, at most once every ``PROGRESS_SECONDS``."""
        if (now := time.monotonic()) >= self._due:
            self._due = now + PROGRESS_SECONDS
            sys.stdout.flush()
            echo(f"{stage}: {done}{'' if total is None else f' of {total}'}", err=True)
