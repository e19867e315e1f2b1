"""Shows and executes the plan for a machine, and implements the steps that commands share.

Each step reads the settings again, because an earlier one may have written them.
"""

import os
import secrets
import subprocess
import sys
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from oned.base.errors import JoinError, OnedError
from oned.cli.polling import attempts
from oned.cli.server import units
from oned.cli.settings import settings
from oned.cli.terminal import echo
from oned.cli.toolkit.own_zone import local_status
from oned.config import Config
from oned.net import pki
from oned.net.pki.files import PRIVATE, write
from oned.server import identity
from oned.server.enrolment import joining, returning
from oned.server.enrolment.plan import UPKEEP, Plan, Step
from oned.server.forced_bootstrap import read_credentials
from oned.server.sealing import deposits
from oned.server.sealing.layout import Layout

WAIT_SECONDS = 120.0
_POLL_SECONDS = 0.1

type Actions = Mapping[Step, Callable[[], object]]


def execute(plan: Plan, path: Path, own: Actions) -> None:
    """Print ``plan``, and take its steps on the server whose oned.conf is at ``path``.

    ``own`` implements the steps that only the calling command has, or does differently.

    Raises:
        OnedError: a step failed. Repeating the command goes on from there.
    """
    if shown := [step for step in plan if step not in UPKEEP]:
        echo("\n  - ".join(("This will:", *(step.value for step in shown))))
    for step in plan:
        if step in own:
            own[step]()
            continue
        try:
            _SHARED[step](load(path))
        except OnedError as error:
            if step not in UPKEEP:
                raise
            echo(f"Warning: cannot {step.value}: {error}", err=True)


def load(path: Path) -> Layout:
    """Return the present settings of the server whose oned.conf is at ``path``."""
    return Layout(*settings(path))


def login(layout: Layout) -> str:
    """Return oneadmin's ``name:password``, from the server's one_auth."""
    return ":".join(read_credentials(layout.environment.auth_file))


def create_database(layout: Layout) -> None:
    """Run ``oned init`` as the server's user, who must be able to write the database."""
    environment = layout.environment
    user, group = layout.owner() if os.geteuid() == 0 else (None, None)
    done = subprocess.run(  # noqa: S603 (ourselves)
        [sys.executable, "-m", "oned", "init", "-c", str(layout.config.path)],
        env={
            **os.environ,
            "ONED_SERVER_NAME": environment.server_name,
            "ONED_SERVER_ENDPOINT": environment.server_endpoint,
            "ONED_SERVER_PEER": environment.server_peer,
            "ONED_ZONE_ENDPOINT": environment.zone_endpoint,
        },
        capture_output=True,
        text=True,
        timeout=WAIT_SECONDS,
        check=False,
        user=user,
        group=group,
        extra_groups=None if user is None else (),
    )
    if done.returncode:
        raise JoinError(f"the database cannot be made: {done.stderr.strip()}")


def start(config: Config, condition: Callable[[Mapping[str, Any]], object]) -> bool:
    """Enable and start the unit, and return True once the server's ``/status`` meets ``condition``.

    Return False if it does not within ``WAIT_SECONDS``.
    """
    units.systemctl("enable", units.UNIT)
    units.systemctl("start", units.UNIT)
    return any(condition(local_status(config.admin)) for _ in attempts(WAIT_SECONDS, _POLL_SECONDS))


def back_up() -> None:
    """Run the package's nightly backup now, which shows that it works. A failure is a warning."""
    try:
        units.systemctl("start", units.BACKUP_UNIT)
    except JoinError:
        echo("Warning: the first backup failed: see 'journalctl -u opennebula-backup'", err=True)


def _create_login(layout: Layout) -> None:
    """Write one_auth with a random password."""
    file = layout.environment.auth_file
    file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    write(file, f"oneadmin:{secrets.token_hex(16)}\n".encode(), PRIVATE)


def _create_authority(layout: Layout) -> None:
    """Create the CA for the zone in the database, or with a new UUID for a solo server."""
    owner = identity.read(layout.environment.var / "one.db")
    folder = layout.folders["ca"]
    (folder / pki.AUTHORITY_CERTIFICATE).unlink(missing_ok=True)  # Its key was never written.
    pki.create_authority(folder, (owner and owner.state.zone_uuid) or None)


def _certify(layout: Layout) -> None:
    """Issue the peer certificate for this server's name in the database, and retire any other."""
    owner = identity.read(layout.environment.var / "one.db")
    assert owner is not None
    name = owner.name or layout.environment.server_name
    member = owner.configuration.named(name)
    host = urlsplit(member.endpoint if member else "").hostname or name
    peers = layout.folders["peers"]
    joining.retire_certificates(peers, keep=name, suffix=".before-rename")
    pki.issue_server(pki.load_authority(layout.folders["ca"]), name, hosts=[host], directory=peers)


def _renew(layout: Layout) -> None:
    """Get the certificates that are missing or unusable, and print their paths."""
    for path in returning.catch_up(layout.config, layout.environment, layout.folders["ca"]):
        echo(f"Renewed: {path}")


_SHARED: Mapping[Step, Callable[[Layout], object]] = {
    Step.LOGIN: _create_login,
    Step.AUTHORITY: _create_authority,
    Step.CERTIFICATE: _certify,
    Step.RENEW: _renew,
    Step.DEPOSIT: lambda layout: deposits.refresh(layout, layout.folders["ca"]),
    Step.BACKUP: lambda _: back_up(),
}
