"""The steps of the production profile that ``oned bootstrap`` and ``join`` share.

Each can be repeated.
"""

from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from oned.base.errors import JoinError
from oned.cli.client import Client
from oned.cli.polling import attempts
from oned.cli.server import units
from oned.cli.terminal import echo
from oned.cli.toolkit.own_zone import local_client, local_status
from oned.config import Config, profile
from oned.model.accounts.protection import State
from oned.server.forced_bootstrap import read_credentials
from oned.server.sealing import deposits
from oned.server.sealing.layout import Layout
from oned.storage.sealed.keys import Keyring, RecoveryKey

WAIT_SECONDS = 120.0
_POLL_SECONDS = 0.1


def key_file(machine: Layout) -> Path:
    """Return where a new recovery key waits to be taken away."""
    return machine.etc / profile.RECOVERY_KEY


def seal(machine: Layout) -> None:
    """Unless this server seals its backups, create a recovery key, and seal them for it."""
    if Keyring.of(machine.config.path).seals():
        return
    path = key_file(machine)
    if not path.exists():
        RecoveryKey.generate().save(path)
    deposits.turn_on(machine, RecoveryKey.read(path).sealing_keys()[0], machine.folders["ca"])


def login(machine: Layout) -> str:
    """Return oneadmin's ``name:password``, from the server's one_auth."""
    return ":".join(read_credentials(machine.environment.auth_file))


def client(machine: Layout) -> Client:
    """Return a client for this machine's server, as oneadmin."""
    return local_client(machine.config, login(machine))


def protect_credentials(machine: Layout) -> None:
    """Wait until the running zone has protected its credentials."""
    wait_until(
        machine.config,
        "convert the credentials ('onezone migrations' shows the progress)",
        lambda status: status.get("credentials") == State.PROTECTED,
    )


def back_up() -> None:
    """Run the package's nightly backup now, which shows that it works. A failure is a warning."""
    try:
        units.systemctl("start", units.BACKUP_UNIT)
    except JoinError:
        echo("Warning: the first backup failed: see 'journalctl -u opennebula-backup'", err=True)


def wait_until(
    config: Config, what: str, condition: Callable[[Mapping[str, Any]], object]
) -> Mapping[str, Any]:
    """Return the local server's ``/status`` once it meets ``condition``.

    Raises:
        JoinError: it did not ``what`` within ``WAIT_SECONDS``.
    """
    for _ in attempts(WAIT_SECONDS, _POLL_SECONDS):
        if condition(status := local_status(config.admin)):
            return status
    raise JoinError(
        f"This server did not {what} within {WAIT_SECONDS:g} s. See its log, and repeat"
        " this command to go on"
    )
