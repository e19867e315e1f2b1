"""Determines a server's identity from oned.conf, its certificate and its database.

This runs before the server starts, and in ``oned check``.
"""

import contextlib
import socket
from dataclasses import replace
from pathlib import Path
from typing import Literal, NamedTuple, Self

from oned.base.advice import Advice, here
from oned.base.errors import (
    ConfigError,
    DatabaseDamaged,
    DatabaseFailed,
    ForeignDatabase,
    StorageError,
)
from oned.config import Config, Environment
from oned.fitness.problems import SERVER_ENDPOINT
from oned.model.federation import membership
from oned.model.tables import zone_history
from oned.model.zones import Zone
from oned.net import api_certificates, pki, tls
from oned.raft.types import Configuration, ServerId
from oned.server import forced_bootstrap, stored_settings
from oned.server.moves import plan as moves
from oned.storage import durability_note, server_state
from oned.storage.inspection import Frozen, frozen, has_table, read_only
from oned.storage.server_state import ServerState
from oned.storage.store import Store


class Owner(NamedTuple):
    """The identity that a database records.

    Attributes:
        path: the database's path.
        configuration: the newest one in its log.
    """

    path: Path
    state: ServerState
    configuration: Configuration

    @classmethod
    def of(cls, store: Store) -> Self:
        """Return the identity that an open database records."""
        return cls(store.path, store.state, store.configurations()[-1][1])

    @property
    def name(self) -> str:
        """The server's name in its zone; empty if it is not a member."""
        member = self.configuration.get(self.state.server_id)
        return "" if member is None else member.name


def server_id(
    owner: Owner, wanted: int | Literal["AUTO"], zone_uuid: str | None, name: str = ""
) -> ServerId:
    """Return the ID with which this server may start on a database that holds a zone.

    Args:
        owner: the database's identity.
        wanted: SERVER_ID in oned.conf. A number counts only while the database does not know this
            server, and only until a leader assigns an ID.
        zone_uuid: the zone in this server's certificate; None for a solo server.
        name: the name in that certificate.

    Raises:
        ForeignDatabase: it is not this server's.
        ConfigError: the server's ID cannot be determined.
    """
    state = owner.state
    if zone_uuid is None:
        _refuse_solo_start(owner)
        return state.server_id
    if state.zone_uuid not in ("", zone_uuid):
        remedy = Advice(
            pki.JOIN_ADVICE,
            kubernetes="For an empty one, run 'kubectl onezone replace {zone} {server}"
            " {in_namespace}'.",
        ).fit(here())
        raise ForeignDatabase(
            f"the database is of zone {state.zone_uuid}, the certificate of zone {zone_uuid}: "
            f"give this server the right volume, or an empty one.\n{remedy}"
        )
    if wanted == "AUTO":
        if state.server_id < 0 and not state.zone_uuid:
            raise ConfigError(
                "SERVER_ID = AUTO needs a zone that knows this server: set its number"
            )
        return state.server_id
    member = owner.configuration.get(state.server_id)
    if not (state.zone_uuid and member and member.disk == state.disk):
        member = owner.configuration.named(name)
    return member.server_id if member else ServerId(wanted)


def _refuse_solo_start(owner: Owner) -> None:
    """Raise ``ForeignDatabase`` if the database belongs to a zone with other servers.

    Starting it as a solo server would cause a split brain.
    """
    state = owner.state
    others = [m.name for m in owner.configuration.members if m.server_id != state.server_id]
    if state.zone_uuid and others:
        raise ForeignDatabase(
            f"the database {owner.path} is of a zone with other servers ({', '.join(others)}), and"
            " SERVER_ID = -1 in oned.conf is for a server without a zone. To be a server of that"
            ' zone, set SERVER_ID = "AUTO". To go on without the others, since they are lost for'
            " good, see 'onedb prepare --help'. For a separate copy of the content, restore a"
            " backup with 'onedb restore --first-server'"
        )


def named(config: Config, environment: Environment) -> Environment:
    """Return the environment with this server's name in its zone, which may not be the host name.

    The name is ONED_SERVER_NAME if that differs from the host name, else that of the only server
    certificate with a key in the peer directory. Unless that is a member's, the member with the
    number in SERVER_ID comes first. Without any of these, or for a solo server, the environment is
    unchanged.
    """
    if config.federation.solo or environment.server_name != socket.gethostname():
        return environment
    directory = config.peer.directory
    pairs = [path for path in directory.glob("*.crt") if path.with_suffix(".key").exists()]
    names = [path.stem for path in pairs if path.name != pki.AUTHORITY_CERTIFICATE]
    name = names[0] if len(names) == 1 else environment.server_name
    known = Configuration()
    with contextlib.suppress(StorageError):  # reported or repaired when it is opened
        if owner := read(environment.var / "one.db"):
            known = owner.configuration
    wanted = config.federation.server_id
    numbered = None if wanted == "AUTO" else known.get(ServerId(wanted))
    if numbered and not (len(names) == 1 and known.named(name)):
        name = numbered.name
    return replace(environment, server_name=name)


def check(config: Config, environment: Environment) -> None:
    """Check that the server can start. This changes nothing, and is safe while it runs.

    ``oned serve`` runs this first, so ``oned check`` predicts the result of a restart.

    Raises:
        OnedError: the first problem.
    """
    solo = config.federation.solo
    zone_uuid = None
    api_certificates.load_own(config)
    if not solo:
        directory = config.peer.directory
        name = environment.server_name
        tls.load_peer(directory, name)
        zone_uuid = pki.identity(directory / f"{name}.crt").zone_uuid
    path = environment.var / "one.db"
    try:
        owner = read(path)
    except DatabaseDamaged as error:
        if solo or not Store.others_vote(path):
            raise damaged(path, error) from error
        return  # the leader will send a snapshot
    except DatabaseFailed:
        return  # the server will retry
    if owner is not None:
        server_id(owner, config.federation.server_id, zone_uuid, environment.server_name)
        if config.federation.mode == "SLAVE" or config.federation.zone_id:  # Others fit every zone.
            with frozen(path) as tables:
                stored_settings.check_zone_id(config, tables)
    elif durability_note.read(path) is not None:
        refuse_to_lose(path, solo=solo)
    elif solo or environment.may_bootstrap:
        stored_settings.check_zone_id(config)
        forced_bootstrap.read_credentials(environment.auth_file)


def warnings(config: Config, environment: Environment) -> list[str]:
    """List the settings that contradict the database, but do not prevent a start."""
    path = environment.var / "one.db"
    with contextlib.suppress(StorageError, ValueError):  # damage is for ``check`` and fsck
        if read(path) is not None:
            with frozen(path) as tables:
                texts = list(stored_settings.warnings(tables, config, environment))
            if detail := moves.contradiction(members(environment), environment):
                texts.append(f"{environment.server_name} {detail}. {SERVER_ENDPOINT.remedy}")
            return texts
    return []


def members(environment: Environment) -> Configuration:
    """Return the members in this machine's database, with any new addresses from ``oned move``.

    Raises:
        OnedError: the database or the file of new addresses cannot be read.
    """
    owner = read(environment.var / "one.db")
    registered = Configuration() if owner is None else owner.configuration
    return moves.applied(registered, moves.read(environment.var))


def refuse_to_lose(path: Path, *, solo: bool) -> None:
    """Raise ``StorageError`` unless other voters can refill the lost database at ``path``.

    Call this for an empty database that has replaced another one. A new zone there would hide the
    loss.
    """
    if solo or not Store.others_vote(path):
        raise StorageError(
            f"the database {path} is empty, and there was another one in its place: put a backup"
            f" there, or remove {path}.synced to create a new zone"
        )


def damaged(path: Path, error: Exception) -> StorageError:
    """Return the error for a corrupt database that only an administrator can replace."""
    return StorageError(
        f"{error}. No other server is known to have its content, so that nothing was replaced. Put"
        f" a backup in its place; or, if the zone has other servers, move {path} away and start"
        " again: they send this server a copy"
    )


def read(path: Path) -> Owner | None:
    """Read a database's identity; None if it has no zone. Safe while a server uses it.

    Raises:
        StorageError: it cannot be read.
    """
    if not path.exists():
        return None
    with read_only(path) as connection:
        if not has_table(connection, "raft_state"):
            return None
        if connection.execute("SELECT 1 FROM raft_state").fetchone() is None:
            return None
        state = server_state.load(connection)
        newest = connection.execute(
            "SELECT members FROM logdb WHERE members<>'' ORDER BY log_index DESC LIMIT 1"
        ).fetchone()
    if not state.initialised:
        return None
    configuration = (
        state.base_configuration if newest is None else server_state.decode_configuration(newest[0])
    )
    return Owner(path, state, configuration)


def zone_id(path: Path) -> int:
    """Return the zone's ID in the database at ``path``.

    Raises:
        StorageError: it cannot be read.
    """
    with read_only(path) as connection:
        return membership.zone_id(Frozen(connection))


def history(path: Path) -> str:
    """Return the history of the database at ``path``, in which restored copies of a zone differ.

    Raises:
        StorageError: it cannot be read.
    """
    with read_only(path) as connection:
        return zone_history.of_log(Frozen(connection))


def zone_endpoint(path: Path) -> str:
    """Return the zone's endpoint in the database at ``path``, or "" if it has none.

    Raises:
        StorageError: it cannot be read.
    """
    with read_only(path) as connection:
        tables = Frozen(connection)
        zone = Zone.load(tables, membership.zone_id(tables))
    return "" if zone is None else zone.template.get("ENDPOINT") or ""
