"""Tells from a server's settings and environment how it is installed."""

import os

from oned.base.advice import KUBERNETES, LOCAL, PACKAGE, Installation
from oned.config.environment import Environment
from oned.config.reader import DEFAULT_PATH
from oned.config.settings import Config


def installation_of(config: Config, environment: Environment) -> Installation:
    """Return the installation of the server that runs in this process."""
    if environment.pod_name:
        zone = environment.pod_name.rpartition("-")[0]
        return Installation(KUBERNETES, zone=zone, namespace=environment.namespace)
    home = config.path.absolute().parent
    if (
        home.name == environment.server_name
        and environment.var == home / "var"
        and environment.auth_file.parent == home.parent
    ):
        return Installation(LOCAL, directory=str(home.parent))
    is_unit = "NOTIFY_SOCKET" in os.environ and config.path == DEFAULT_PATH
    return Installation(PACKAGE if is_unit else "")
