"""Finds and loads the settings of the server on this machine."""

import json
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
    return environment_file.merged(_read_variables(path)[0], os.environ)


def adopt_server_variables(path: Path) -> None:
    """Add the variables of the oned.env beside ``path`` to ``os.environ``, unless already set.

    A warning is printed if the file is malformed or, outside a systemd service, unreadable.
    """
    variables, warning = _read_variables(path)
    os.environ.update(environment_file.merged(variables, os.environ))
    if warning:
        echo(f"Warning: {warning}", err=True)


def _read_variables(path: Path) -> tuple[dict[str, str], str]:
    """Read the oned.env beside ``path``, and return its variables and a warning.

    The warning says why the file or its first invalid line was ignored, or is "". A missing file
    gives no warning, and variables only for a local zone. An unreadable file in a systemd service
    gives neither, because systemd has already read it as root.
    """
    file = path.parent / environment_file.NAME
    try:
        variables, invalid = environment_file.parse(file.read_text(encoding="utf-8"))
    except FileNotFoundError, NotADirectoryError:
        return _of_local_server(path.absolute().parent), ""
    except UnicodeDecodeError:
        return {}, f"{file} is ignored: it is not UTF-8"
    except OSError as error:
        is_service = "INVOCATION_ID" in os.environ  # systemd has read the file as root
        return {}, "" if is_service else f"{file} is ignored: {error.strerror}"
    return variables, f"{file}:{invalid[0]} is ignored: it must be NAME=VALUE" if invalid else ""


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


def _of_local_server(directory: Path) -> dict[str, str]:
    """Return the variables of the local zone's server in ``directory``, or {} if it is none.

    The result is also {} if ONED_VAR is set, since the caller then means another database.
    """
    if "ONED_VAR" in os.environ:
        return {}
    directory = directory.resolve()
    zone = directory.parent
    try:
        servers = json.loads((zone / "zone.json").read_bytes())["servers"]
        endpoint = {server["name"]: server["endpoint"] for server in servers}[directory.name]
    except OSError, ValueError, LookupError, TypeError:
        return {}
    return {
        "ONED_SERVER_NAME": directory.name,
        "ONED_SERVER_ENDPOINT": str(endpoint),
        "ONED_VAR": str(directory / "var"),
        "ONED_SSH_DIR": str(zone / "ssh"),
        "ONE_AUTH": str(zone / "one_auth"),
    }


def settings(path: Path) -> tuple[Config, Environment]:
    """Load the oned.conf at ``path`` and the server's environment, including oned.env."""
    _refuse_beside_local_zone(path)
    variables = server_variables(path)
    config = load_config(path.absolute(), variables)
    environment = load_environment(config, variables)
    if config.federation.solo:
        return config, environment
    return config, identity.named(config, environment)
