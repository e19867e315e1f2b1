"""Finds and loads the settings of the server on this machine."""

import os
import shlex
from pathlib import Path

from oned.base.errors import ConfigError
from oned.cli.credentials import config_path
from oned.cli.terminal import echo
from oned.config import Config, Environment, environment_file, load_config, load_environment
from oned.config.environment import DEFAULT_VAR
lazy from oned.server import identity


def default_path() -> Path:
    """Return the default path of oned.conf."""
    return config_path(os.environ)


def key_directory() -> Path:
    """Return the directory in which OpenNebula's services look for their keys."""
    location = os.environ.get("ONE_LOCATION")
    return (Path(location) / "var" if location else DEFAULT_VAR) / ".one"


def server_variables(path: Path) -> dict[str, str]:
    """Return this process's environment, with defaults from the oned.env beside ``path``."""
    return environment_file.merged(environment_file.read(path)[0], os.environ)


def adopt_server_variables(path: Path) -> None:
    """Add the variables of the oned.env beside ``path`` to ``os.environ``, unless already set.

    A warning is printed if the file is malformed or, outside a systemd service, unreadable.
    """
    variables, warning = environment_file.read(path)
    os.environ.update(environment_file.merged(variables, os.environ))
    if warning:
        echo(f"Warning: {warning}", err=True)


def _refuse_beside_local_zone(path: Path) -> None:
    """Raise ``ConfigError`` if ``path`` is missing, and ONE_AUTH is the login of a local zone.

    The error says how to address that zone's first server, whose files are not in the usual places.
    """
    login = os.environ.get("ONE_AUTH")
    if not login or os.path.exists(path):  # noqa: PTH110 (Path.exists raises if access is denied)
        return
    home = Path(login).absolute().parent / "server-0"
    if os.path.exists(home / "oned.conf"):  # noqa: PTH110
        place = shlex.quote(str(home))
        raise ConfigError(f"{path}: no such file. For the local zone, add '-c {place}/oned.conf'")


def settings(path: Path) -> tuple[Config, Environment]:
    """Load the oned.conf at ``path`` and the server's environment, including oned.env."""
    _refuse_beside_local_zone(path)
    variables = server_variables(path)
    config = load_config(path.absolute(), variables)
    environment = load_environment(config, variables)
    if config.federation.solo:
        return config, environment
    return config, identity.named(config, environment)
