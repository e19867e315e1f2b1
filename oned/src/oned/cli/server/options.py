"""What the commands of ``oned`` and ``onedb`` share to find a server's files."""

from pathlib import Path

import click

from oned.cli.settings import adopt_server_variables, default_path


def default_ca() -> Path:
    """Return the default directory of the zone's CA: ``ca`` beside oned.conf."""
    return default_path().with_name("ca")


def _adopt_variables(_context: click.Context, _option: click.Parameter, path: Path) -> Path:
    """Load the oned.env beside the ``--config`` path into ``os.environ``, and return the path."""
    adopt_server_variables(path)
    return path


config_option = click.option(
    "-c",
    "--config",
    "config_path",
    type=click.Path(path_type=Path, dir_okay=False),
    default=default_path,
    show_default="/etc/one/oned.conf",
    callback=_adopt_variables,
    is_eager=True,  # The defaults of other options depend on the variables.
    help="The server's oned.conf",
)
