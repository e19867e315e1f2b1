"""``oned invite``: prints the command that joins further machines, or revokes its tokens."""

import os
import time
from datetime import UTC, datetime
from pathlib import Path
from urllib.parse import urlsplit

from oned.base.constants import CA_PORT
from oned.base.errors import JoinError
from oned.cli.polling import attempts
from oned.cli.server import units
from oned.cli.settings import settings
from oned.cli.terminal import echo
from oned.config import kinds
from oned.net import pki
from oned.net.endpoint import is_own
from oned.net.pki.issuing import why_not_issuing
from oned.server import identity
from oned.server.enrolment import joining, lost_authority, renewal
from oned.server.enrolment.invitations import VALID_SECONDS, Invitations
from oned.server.enrolment.open_invitations import (
    VALID_SECONDS_MAX,
    OpenInvitation,
    OpenInvitations,
)
from oned.server.installation import checks
from oned.server.sealing.layout import Layout
from oned.storage.sealed.keys import RecoveryKey

USUAL_SERVERS = 3
_START_SECONDS = 30.0
_POLL_SECONDS = 0.1


def invite(path: Path, seats: int | None, valid_for: str | None, recovery_key: Path | None) -> None:
    """Store an invitation for ``seats`` machines, and print their command.

    By default it admits as many as a zone of three lacks, and at least one. With ``recovery_key``,
    a server without the zone's CA first gets it.
    """
    try:
        seconds = kinds.Duration(1, VALID_SECONDS_MAX).parse(valid_for or str(VALID_SECONDS))
    except ValueError:
        raise JoinError("--valid-for must be a time of at most a week, like 10min or 2d") from None
    machine = _load(path)
    members = identity.members(machine.environment)
    if machine.config.federation.solo or not members.named(machine.environment.server_name):
        raise JoinError(
            "This machine is no server of a zone that others can join. 'oned bootstrap' creates one"
        )
    if recovery_key and not _has_authority(machine):
        lost_authority.recover(machine, RecoveryKey.read(recovery_key))
        echo(f"This server now has the zone's CA, in {machine.folders['ca']}.")
    _require_authority(machine)
    if reason := why_not_issuing(pki.load_authority(machine.folders["ca"])):
        raise JoinError(reason)
    if units.adopt(machine.config.path) and units.systemctl("start", units.CA_UNIT):
        wait_for_authority(machine)
    else:
        echo("Machines can join while 'oned pki serve' runs here.")
    seats = seats or max(USUAL_SERVERS - len(members.members), 1)
    invitation = OpenInvitations(machine.folders["ca"]).create(seats, seconds, time.time())
    echo(instructions(machine, invitation))


def wait_for_authority(machine: Layout) -> None:
    """Wait until the CA that systemd has started here listens. Raise ``JoinError`` otherwise."""
    for _ in attempts(_START_SECONDS, _POLL_SECONDS):
        if not list(checks.of_reach(own_host(machine), [CA_PORT])):
            return
    raise JoinError("No machine can join yet: see 'journalctl -u opennebula-ca'")


def instructions(machine: Layout, invitation: OpenInvitation) -> str:
    """Return the command for the invited machines, with a line that says where and until when."""
    host = own_host(machine)
    count = invitation.free_seats
    where = f"each of {count} further machines" if count > 1 else "one further machine"
    end = datetime.fromtimestamp(invitation.expires, UTC)
    token = OpenInvitations(machine.folders["ca"]).token_of(invitation)
    return (
        f"On {where}, run this as root before {end:%F %R} UTC:\n  echo {token} | oned join {host}"
    )


def own_host(machine: Layout) -> str:
    """Return the address at which other servers reach this member."""
    own = identity.members(machine.environment).named(machine.environment.server_name)
    assert own is not None
    return urlsplit(f"//{own.peer_endpoint}").hostname or ""


def revoke(path: Path) -> None:
    """End all invitations, also those of ``onezone server-add``, and say how many there were."""
    machine = _load(path)
    _require_authority(machine)
    now = time.time()
    folder = machine.folders["ca"]
    count = OpenInvitations(folder).revoke_all(now) + Invitations(folder).revoke_all(now)
    echo(f"Tokens revoked: {count}. Servers that have joined stay in the zone.")


def _load(path: Path) -> Layout:
    """Load this server's settings, after checking for root's rights."""
    joining.require_writable(path, "invite")
    return Layout(*settings(path))


def _has_authority(machine: Layout) -> bool:
    return os.access(machine.folders["ca"] / pki.AUTHORITY_KEY, os.R_OK)


def _require_authority(machine: Layout) -> None:
    """Raise ``JoinError`` unless this zone's CA is here. The message says where it is, if known.

    A warning is printed for each other member that serves a CA as well.
    """
    folder = machine.folders["ca"]
    try:
        source = renewal.find_source(machine.config, machine.environment, folder, None)
    except JoinError:
        if _has_authority(machine):
            raise
        raise JoinError(
            "The zone's CA is not on this server, and no other server answers for it. If its server"
            " is lost, copy the recovery key here, and run: oned invite --recovery-key FILE"
        ) from None
    if isinstance(source, renewal.There):
        raise JoinError(f"Run this on the server that has the zone's CA: {source.address}")
    for member in identity.members(machine.environment).members:
        host = urlsplit(f"//{member.peer_endpoint}").hostname or ""
        if not is_own(host) and not list(checks.of_reach(host, [CA_PORT], seconds=1.0)):
            echo(
                f"Warning: {member.name} has the zone's CA too, and tokens of its own. A zone needs"
                f" one CA: there, stop opennebula-ca, and delete the content of {folder}.",
                err=True,
            )
