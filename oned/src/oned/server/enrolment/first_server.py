"""Sets up the first server of a zone on a freshly installed machine.

Credentials, a CA, a certificate and the database are created once. A machine that had a zone, or
has joined one, is left alone, because a new zone on a replaced disk would hide the loss of the old
one.
"""

import os
import secrets
import socket
import subprocess
import sys
from collections.abc import Mapping
from dataclasses import dataclass, replace
from enum import Enum, auto
from pathlib import Path
from typing import Literal
from urllib.parse import urlsplit

from oned.base.errors import JoinError
from oned.config import AUTO, SOLO, Config, Environment
from oned.net import pki
from oned.net.pki.files import PRIVATE, write
from oned.raft.types import ServerId
from oned.server import forced_bootstrap, identity
from oned.server.enrolment.joining import retire_certificates
from oned.storage import durability_note

BEGUN = ".first-server"
"""A marker file beside oned.conf during the setup, so that an interrupted setup is resumed."""

INIT_SECONDS = 120


class Database(Enum):
    """What the state directory holds."""

    NONE = auto()
    ALONE = auto()
    """A solo server's database, which SERVER_ID now turns into the first of a zone."""
    RENAMED = auto()
    """A member's database. No certificate has the member's name, and its zone's CA is here."""
    OTHER = auto()
    """A zone's database, a lost one, or another server's."""


class Step(Enum):
    """What the setup has to create."""

    CREDENTIALS = auto()
    CERTIFICATE = auto()
    DATABASE = auto()
    NAME = auto()
    """A certificate for the server's name in the zone, in place of the former one."""


@dataclass(frozen=True, slots=True)
class Found:
    """The observed state of the machine.

    Attributes:
        server_id: SERVER_ID in oned.conf.
        managed: ONED_BOOTSTRAP or ONED_REBUILD is set, so something else creates the zone.
        credentials: oneadmin's credentials exist.
        certificate: a server certificate or a CA exists.
        begun: an earlier setup was interrupted.
    """

    server_id: int | Literal["AUTO"]
    managed: bool
    credentials: bool
    certificate: bool
    begun: bool
    database: Database


def decide(found: Found) -> tuple[Step, ...]:
    """Decide what to create before the server starts."""
    if found.managed or found.database is Database.OTHER:
        return ()
    if found.server_id == SOLO:
        is_new = found.database is Database.NONE
        return (Step.CREDENTIALS,) if is_new and not found.credentials else ()
    if found.database is Database.RENAMED:
        return (Step.NAME,)
    if found.database is Database.ALONE:
        return () if found.certificate else (Step.CERTIFICATE,)
    if found.server_id not in (AUTO, 0) or (found.certificate and not found.begun):
        return ()  # it will join a zone, or already has
    credentials = () if found.credentials else (Step.CREDENTIALS,)
    return (*credentials, Step.CERTIFICATE, Step.DATABASE)


def look(
    config: Config, environment: Environment, authority: Path, environ: Mapping[str, str]
) -> Found:
    """Return which credentials, certificates and database this machine has, for ``decide``.

    ``authority`` is the CA's directory.
    """
    path = environment.var / "one.db"
    wanted = config.federation.server_id
    owner = identity.read(path)
    database = Database.NONE if durability_note.read(path) is None else Database.OTHER
    if owner is not None:
        known = wanted != AUTO and owner.configuration.get(ServerId(wanted)) is not None
        is_alone = not owner.state.zone_uuid and known
        database = Database.ALONE if is_alone else Database.OTHER
        if _is_renamed(owner, config, authority, environ):
            database = Database.RENAMED
    return Found(
        server_id=wanted,
        managed=bool(environ.get("ONED_BOOTSTRAP") or forced_bootstrap.requested(environ)),
        credentials=environment.auth_file.exists(),
        certificate=(authority / pki.AUTHORITY_KEY).exists()
        or any(config.peer.directory.glob("*.crt")),
        begun=config.path.with_name(BEGUN).exists(),
        database=database,
    )


def _is_renamed(
    owner: identity.Owner, config: Config, authority: Path, environ: Mapping[str, str]
) -> bool:
    """Return True if the server lacks a certificate for the name that its database has.

    The zone's CA must also be on this machine, and ONED_SERVER_NAME must not demand another name.
    """
    name = owner.name
    return (
        bool(name)
        and environ.get("ONED_SERVER_NAME", "") in ("", name, socket.gethostname())
        and not (config.peer.directory / f"{name}.crt").exists()
        and (authority / pki.AUTHORITY_KEY).exists()
        and pki.load_authority(authority).zone_uuid == owner.state.zone_uuid
    )


def make(
    steps: tuple[Step, ...],
    config: Config,
    environment: Environment,
    authority: Path,
    environ: Mapping[str, str],
) -> None:
    """Create the credentials, certificate and database that ``steps``, from ``decide``, list.

    A missing CA is created in ``authority``. The step ``NAME`` renames the existing certificates,
    and issues one for the server's name in the database.

    Raises:
        OnedError: a step failed. The next call resumes the setup.
    """
    begun = config.path.with_name(BEGUN)
    if Step.DATABASE in steps:
        write(begun, b"", PRIVATE)
    if Step.CREDENTIALS in steps:
        password = secrets.token_hex(16)
        environment.auth_file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        write(environment.auth_file, f"oneadmin:{password}\n".encode(), PRIVATE)
    if Step.CERTIFICATE in steps:
        _certify(config, environment, authority)
    if Step.NAME in steps:
        owner = identity.read(environment.var / "one.db")
        assert owner is not None
        retire_certificates(config.peer.directory, keep=owner.name, suffix=".before-rename")
        _certify(config, replace(environment, server_name=owner.name), authority)
    if Step.DATABASE in steps:
        _create_database(config, environment, environ)
        begun.unlink()


def _certify(config: Config, environment: Environment, directory: Path) -> None:
    """Issue and write this server's certificate, creating the CA in ``directory`` if needed."""
    if (directory / pki.AUTHORITY_KEY).exists():
        authority = pki.load_authority(directory)
    else:
        authority = pki.create_authority(directory)
    host = urlsplit(environment.server_endpoint).hostname or environment.server_name
    pki.issue_server(
        authority, environment.server_name, hosts=[host], directory=config.peer.directory
    )


def _create_database(config: Config, environment: Environment, environ: Mapping[str, str]) -> None:
    """Run ``oned init`` as the server's user, who must be able to write the database."""
    is_root = os.geteuid() == 0
    owner = environment.var.stat()
    done = subprocess.run(  # noqa: S603 (ourselves)
        [sys.executable, "-m", "oned", "init", "-c", str(config.path)],
        env={
            **environ,
            "ONED_SERVER_NAME": environment.server_name,
            "ONED_SERVER_ENDPOINT": environment.server_endpoint,
            "ONED_SERVER_PEER": environment.server_peer,
            "ONED_ZONE_ENDPOINT": environment.zone_endpoint,
        },
        capture_output=True,
        text=True,
        timeout=INIT_SECONDS,
        check=False,
        user=owner.st_uid if is_root else None,
        group=owner.st_gid if is_root else None,
        extra_groups=() if is_root else None,
    )
    if done.returncode:
        raise JoinError(f"the database cannot be made: {done.stderr.strip()}")
