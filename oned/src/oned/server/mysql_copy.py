"""Creates and checks a server's mirror: the copy of its SQLite database in a MySQL schema.

Both the server's start and ``oned check`` use it.
"""

from contextlib import suppress

from oned.base.errors import DatabaseDamaged, DatabaseFailed, StorageError
from oned.config import Config, Environment
from oned.server import forced_bootstrap
from oned.storage import backends
from oned.storage.mirror import Mirror


def build(config: Config, environment: Environment) -> Mirror | None:
    """Return the server's mirror, not yet connected; None if it uses only SQLite."""
    return backends.build_mirror(
        config.database,
        environment.server_name,
        solo=config.federation.solo,
        creates_zone=environment.may_bootstrap and not forced_bootstrap.has_run(environment),
        namespace=environment.namespace,
    )


def check(config: Config, environment: Environment) -> str:
    """Return why the server cannot use its schema now, or "". This changes nothing.

    Raises:
        StorageError: the server would refuse to start.
    """
    mirror = build(config, environment)
    path = environment.var / "one.db"
    if mirror is None:
        return ""
    with suppress(DatabaseDamaged):  # the leader replaces it, or the check of one.db has failed
        try:
            mirror.check_start(path)
        except DatabaseFailed as error:
            return f"the server waits before it creates a zone: {error}"
    try:
        mirror.inspect(path)
    except StorageError as error:
        return f"the server runs without its copy in MySQL: {error}"
    return ""
