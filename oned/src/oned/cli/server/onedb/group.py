"""The ``onedb`` command group, and the options that its commands share."""

import errno
import json
import os
import tempfile
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from functools import partial
from importlib import import_module
from pathlib import Path
from typing import Any

import click

from oned.base import private
from oned.base.errors import ConfigError, DatabaseFull
from oned.cli import confirmation
from oned.cli.command import ResourceGroup
from oned.cli.server.mysql import refuse_dump
from oned.cli.settings import adopt_server_variables, default_path, settings
from oned.cli.terminal import echo
from oned.config import Config, Environment
lazy from oned.storage import locations
lazy from oned.storage.scratch import scratch_directory
lazy from oned.storage.sealed import backups
lazy from oned.storage.sealed.keys import Keyring


@click.group(cls=ResourceGroup, name="onedb")
@click.pass_context
def onedb(context: click.Context) -> None:
    """Manage the OpenNebula database."""
    private.begin()
    command = onedb.get_command(context, context.invoked_subcommand or "")
    if command and all(option.name != "config_path" for option in command.params):
        adopt_server_variables(default_path())  # For the others, --config does this.


onedb.later = ("change-history", "show-history", "update-history")
for _name, _entry in json.loads(Path(__file__).with_name("commands.json").read_bytes()).items():
    onedb.commands.defer(_name, partial(import_module, _entry["module"]))
    onedb.summaries[_name] = _entry["summary"]

database_option = click.option(
    "-s",
    "--sqlite",
    "database",
    type=click.Path(path_type=Path, dir_okay=False),
    metavar="FILE",
    help="The database; that of the server that oned.conf describes unless given",
)


def force_option[F: Callable[..., Any]](what: str) -> Callable[[F], F]:
    """Return a decorator that adds ``--force``, with the help text ``what``."""
    return click.option("-f", "--force", is_flag=True, help=what)


confirm_option = confirmation.confirm_option(
    "Without a location: rebuild the zone without being asked"
)


def settings_if_any(config_path: Path) -> tuple[Config, Environment | None]:
    """Load the server's settings, or return defaults and None if they are missing or invalid."""
    try:
        return settings(config_path)
    except ConfigError:
        return Config(), None


def scratch_beside(database: Path) -> AbstractContextManager[str]:
    """Return a temporary directory on the database's file system, which has room for a backup."""
    return scratch_directory(next(filter(os.path.isdir, database.absolute().parents)))


def database_path(given: Path | None, config_path: Path) -> Path:
    """Return ``given``, or else the database of the server that ``config_path`` describes."""
    return given or settings(config_path)[1].var / "one.db"


def _default_scratch() -> Path:
    """Return the directory for temporary copies: ONED_VAR if writable, else the system's.

    In a server's pod, only the data volume has room for a copy of the database.
    """
    var = os.environ.get("ONED_VAR", "")
    return Path(var if os.access(var, os.W_OK) else tempfile.gettempdir())


scratch_option = click.option(
    "--scratch",
    type=click.Path(path_type=Path, file_okay=False, exists=True, resolve_path=True),
    default=_default_scratch,
    show_default="ONED_VAR, or TMPDIR",
    metavar="DIR",
    help="Directory for temporary copies",
)


@contextmanager
def scratch_in(parent: Path) -> Iterator[str]:
    """Yield a temporary directory in ``parent``, that of ``--scratch``.

    An error about a full disk gets a hint at that option.
    """
    try:
        with scratch_directory(parent) as directory:
            yield directory
    except (DatabaseFull, OSError) as error:
        if isinstance(error, OSError) and error.errno not in (errno.ENOSPC, errno.EDQUOT):
            raise
        raise DatabaseFull(
            f"{error}. Temporary copies go to {parent}: if that is full, give --scratch DIR"
        ) from error


def fetch_backup(location: str, directory: str) -> Path:
    """Fetch the backup at ``location`` into ``directory``, and return its path there.

    It keeps its file name, which error messages show. An SQL dump or a database file is refused.
    """
    path = Path(directory) / (Path(location).name or f"zone{locations.SUFFIX}")
    locations.place(location).fetch(path)
    refuse_dump(location, path)
    return path


recovery_key_option = click.option(
    "--recovery-key",
    type=click.Path(path_type=Path, dir_okay=False),
    metavar="FILE",
    help="The key that opens a backup or an archive: the recovery key, or a copy of one_key",
)


def open_backup(
    location: str, directory: str, keyring: Keyring
) -> tuple[Path, backups.Manifest | None]:
    """Fetch a backup into ``directory``, and decrypt it with ``keyring`` if it is sealed.

    Return the path of the plain backup, and a sealed backup's manifest (the zone's keys and
    settings) or None. The manifest's warnings are printed.
    """
    path = fetch_backup(location, directory)
    manifest = backups.opened(path, keyring)
    for warning in manifest.warnings() if manifest else ():
        echo(f"Warning: {warning}", err=True)
    return path, manifest
