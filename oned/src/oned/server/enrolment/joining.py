"""A new machine becomes a server: it gets a certificate, credentials and settings.

Its key is made here and stays here. It is written down before the token is shown, so that a join
that was cut off anywhere can be repeated with the same token.
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from cryptography.hazmat.primitives import serialization

from oned.config import Config, Environment, load_environment, parse_config
from oned.errors import JoinError
from oned.net import pki
from oned.net.pki import ssh
from oned.net.pki.files import PRIVATE, PUBLIC, key_pem, load_key, write
from oned.server import identity
from oned.server.enrolment import calls, messages
from oned.server.enrolment.calls import Address
from oned.server.enrolment.tokens import Token
from oned.storage import backup, durability_note
from oned.storage.store import Store

PENDING_KEY = ".join.key"
SETTINGS_MODE = 0o640
"""oned.conf may hold passwords: its group is the one that the server runs as."""

BEFORE = ".before-join"


@dataclass(frozen=True, slots=True)
class Server:
    """What the machine is now.

    Attributes:
        name: in the zone.
        kept: files and databases that were in the way, under the names that they have now.
    """

    name: str
    config: Config
    environment: Environment
    kept: tuple[Path, ...]


def join(
    address: Address, token: Token, path: Path, environ: Mapping[str, str], *, force: bool = False
) -> Server:
    """Make this machine a server of the zone that the token is of; it has to be started then.

    Args:
        address: of the zone's CA.
        token: what was printed there.
        path: where oned.conf is to be.
        environ: of the server.
        force: give up a zone that this machine has, whose database is kept under another name.

    Raises:
        OnedError: nothing was changed, or it can be repeated.
    """
    authority = calls.find_authority(address, token.authority)
    database = load_environment(Config(), environ).var / "one.db"
    has_other = _has_other_zone(database, pki.zone_of(authority))
    if has_other and not force:
        raise JoinError(
            f"this machine has a zone of its own, in {database}. To give it up, stop oned and"
            " repeat the command with --force: the database is kept under another name"
        )
    pending = path.with_name(PENDING_KEY)
    if not pending.exists():
        write(pending, key_pem(pki.create_key()), PRIVATE)
    request = pki.create_request(load_key(pending))
    trusted = authority.public_bytes(serialization.Encoding.PEM).decode()
    joined = calls.call(
        address,
        calls.trusting(trusted),
        messages.JOIN,
        messages.JoinRequest(token.secret.hex(), request),
        messages.Joined,
    )
    own_name = _own_name(database)
    if own_name not in {"", joined.server} and not (has_other or force):
        pending.unlink()
        raise JoinError(
            f"this machine is {own_name}, the token is for {joined.server}: nothing was changed."
            f" Type the command on the machine of {joined.server}, with a new token: 'onezone"
            f" server-invite 0 {joined.server}' prints it"
        )
    config = parse_config(joined.settings, path=path, environ=environ)
    kept = [_put_database_aside(database)] if has_other else []
    own_authority = path.with_name("ca")
    if has_other and own_authority.exists():
        kept.append(_keep(own_authority))
    _let_begin(database)
    kept += _place(joined, config, load_environment(config, environ), pending)
    environment = identity.named(config, load_environment(config, environ))
    return Server(joined.server, config, environment, tuple(kept))


def _has_other_zone(database: Path, zone_uuid: str) -> bool:
    owner = identity.read(database)
    return owner is not None and owner.state.zone_uuid != zone_uuid


def _own_name(database: Path) -> str:
    """The server that this machine is by its database, or nothing."""
    owner = identity.read(database)
    member = None if owner is None else owner.configuration.get(owner.state.server_id)
    return "" if member is None else member.name


def _put_database_aside(database: Path) -> Path:
    with backup.claimed(database):
        return Store.put_aside(database, foreign=True)


def _let_begin(database: Path) -> None:
    """An administrator says that the zone has the data: what a lost database noted is void."""
    if not database.exists():
        with suppress(FileNotFoundError):
            durability_note.path_of(database).unlink()


def _place(
    joined: messages.Joined, config: Config, environment: Environment, pending: Path
) -> list[Path]:
    """Put all files in place, the settings last: until then nothing refers to the others."""
    peers = config.peer.directory
    needed = (pki.AUTHORITY_CERTIFICATE, f"{joined.server}.crt")
    # The only certificate tells the server's name.
    kept = [_keep(other) for other in sorted(peers.glob("*.crt")) if other.name not in needed]
    write(peers / pki.AUTHORITY_CERTIFICATE, joined.authorities.encode(), PUBLIC)
    write(peers / f"{joined.server}.key", pending.read_bytes(), PRIVATE)
    write(peers / f"{joined.server}.crt", joined.certificate.encode(), PUBLIC)
    for name, text in joined.credentials.items():
        place = environment.auth_file
        if name != "one_auth":
            place = environment.auth_file.with_name(os.path.basename(name))  # noqa: PTH119
        write(place, text.encode(), PRIVATE)
    kept += ssh.install(environment.ssh_directory, joined.ssh, backup_suffix=BEFORE)
    path = config.path
    if path.exists() and path.read_text(encoding="utf-8", errors="replace") != joined.settings:
        kept.append(_keep(path))
    write(path, joined.settings.encode(), SETTINGS_MODE)
    pending.unlink()
    return kept


def _keep(path: Path) -> Path:
    aside = path.with_name(path.name + BEFORE)
    return path.replace(aside)
