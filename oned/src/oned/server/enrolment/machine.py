"""Observes what a machine has of a server, as the facts from which ``plan`` decides."""

import os
import socket
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from enum import Enum, auto
from pathlib import Path
from typing import Literal

from oned.base.errors import PeerError, StorageError
from oned.config import AUTO
from oned.net import pki
from oned.net.pki.files import load_certificate
from oned.raft.types import ServerId
from oned.server import forced_bootstrap, identity
from oned.server.enrolment.joining import issuing_zone
from oned.server.installation.settings import floating_of
from oned.server.sealing import deposits
from oned.server.sealing.layout import Layout
from oned.storage import durability_note
from oned.storage.inspection import has_table, read_only
from oned.storage.sealed import keys


class Database(Enum):
    """What the state directory holds."""

    NONE = auto()
    GONE = auto()
    """There was a database, which is lost or was renamed."""
    UNREADABLE = auto()
    UNUSED = auto()
    """A zone was created or rebuilt in it, and no server has run on it since."""
    USED = auto()


@dataclass(frozen=True, slots=True)
class Machine:
    """The observed state of a machine. The defaults describe an empty one.

    Attributes:
        path: where its database is, or would be.
        server_id: SERVER_ID in oned.conf.
        is_managed: ONED_BOOTSTRAP or ONED_REBUILD is set, so something else creates the zone.
        has_unit: the command starts and stops the server through the package's unit.
        zone: the UUID of the database's zone; empty for a solo server's database.
        history: the database's, in which restored copies of a zone differ.
        name: this server's name, if the database lists it.
        is_alone: the database knows no other voter.
        is_named_otherwise: ONED_SERVER_NAME demands another name than ``name``.
        authority: the UUID of the zone whose CA has its certificate in the CA's directory.
        issues: that CA's key is there too.
        certificates: the names of the certificates in the peer directory, including ``ca``.
        remains: the files that only a server of a zone has.
        has_sealing_key: backups are sealed for a recovery key.
        has_deposit: root's files are encrypted for the backups.
        has_backup: the package's nightly job has stored one.
    """

    path: Path = Path("one.db")
    server_id: int | Literal["AUTO"] = AUTO
    is_managed: bool = False
    has_unit: bool = False
    has_floating_ip: bool = False
    has_login: bool = False
    database: Database = Database.NONE
    zone: str = ""
    history: str = ""
    name: str = ""
    is_alone: bool = False
    is_named_otherwise: bool = False
    authority: str = ""
    issues: bool = False
    certificates: frozenset[str] = frozenset()
    has_api_certificate: bool = False
    remains: tuple[Path, ...] = ()
    has_sealing_key: bool = False
    has_deposit: bool = False
    has_backup: bool = False


def observe(layout: Layout, environ: Mapping[str, str], *, has_unit: bool = False) -> Machine:
    """Return the state of the machine whose files are at ``layout``. This changes nothing."""
    config = layout.config
    var = layout.environment.var
    authority_key = layout.folders["ca"] / pki.AUTHORITY_KEY
    certificates = sorted(layout.folders["peers"].glob("*.crt"))
    sealing_key = layout.etc / keys.FOLDER / keys.SEALING_KEY
    api = config.api_tls.certificate
    remains = (authority_key, *certificates, sealing_key, *([api] if issuing_zone(api) else []))
    nightly = Path(environ.get("ONE_BACKUPS") or var / "backups")
    authority = ""
    with suppress(PeerError):
        authority = pki.zone_of(load_certificate(authority_key.with_suffix(".crt")))
    machine = Machine(
        path=var / "one.db",
        server_id=config.federation.server_id,
        is_managed=bool(environ.get("ONED_BOOTSTRAP") or forced_bootstrap.requested(environ)),
        has_unit=has_unit,
        has_floating_ip=bool(floating_of(config)),
        has_login=layout.environment.auth_file.exists(),
        authority=authority,
        issues=os.path.lexists(authority_key),
        certificates=frozenset(path.stem for path in certificates),
        has_api_certificate=api.exists(),
        remains=tuple(filter(os.path.lexists, remains)),
        has_sealing_key=sealing_key.exists(),
        has_deposit=sealing_key.with_name(deposits.ROOTS_FILES).exists(),
        has_backup=has_unit and any(nightly.glob("one-*.bck")),  # A hung mount must stop no start.
    )
    try:
        return _with_database(machine, environ.get("ONED_SERVER_NAME", ""))
    except StorageError:  # The server repairs or reports it.
        return replace(machine, database=Database.UNREADABLE)


def _with_database(machine: Machine, demanded_name: str) -> Machine:
    """Return ``machine`` with the facts about its database. Raises ``StorageError``."""
    path = machine.path
    owner = identity.read(path)
    held = forced_bootstrap.held(path) if owner else None
    if owner is None or held is None:
        return replace(machine, database=Database.GONE) if _was_replaced(path) else machine
    state = owner.state
    name = owner.name
    if not state.zone_uuid and machine.server_id != AUTO:  # A solo server becomes a member.
        member = owner.configuration.get(ServerId(machine.server_id))
        name = member.name if member else ""
    is_alone = owner.configuration.voters <= {state.server_id}
    return replace(
        machine,
        database=Database.UNUSED if is_alone and held.index == state.base_index else Database.USED,
        zone=state.zone_uuid,
        history=identity.history(path),
        name=name,
        is_alone=is_alone,
        is_named_otherwise=demanded_name not in ("", name, socket.gethostname()),
    )


def _was_replaced(path: Path) -> bool:
    """Return True if the durability note is of another database than the empty one at ``path``."""
    note = durability_note.read(path)
    if note is None or not path.exists():
        return note is not None
    with read_only(path) as connection:
        own = "SELECT 1 FROM raft_state WHERE name='disk' AND value=?"
        return not (
            has_table(connection, "raft_state") and connection.execute(own, (note.disk,)).fetchone()
        )
