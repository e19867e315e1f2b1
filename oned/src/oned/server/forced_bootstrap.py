"""Rebuilds a zone from one server's database; those of the other servers are renamed.

The same mechanism creates a zone from a backup, rolls a zone back to one, and recovers from a lost
quorum. ``ONED_REBUILD`` requests it. Each server carries it out once before it starts, and records
that beside the database. An interrupted rebuild is safe to repeat, because replaced databases are
renamed, not deleted.
"""

import shutil
import tempfile
import time
import uuid
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from enum import Enum, auto
from pathlib import Path
from typing import Annotated
from urllib.parse import urlsplit

import msgspec

from oned.base import textfiles
from oned.base.errors import ConfigError, StorageError
from oned.config import Config, Environment
from oned.model.tables.entry import Change
from oned.net import pki
from oned.net.endpoint import located
from oned.raft.types import Configuration, Member, ServerId
from oned.resources.zone.restores import copies
from oned.server import restoring
from oned.server.moves.displacement import is_copied_pod
from oned.server.restoring import Outcome, Rollback
from oned.storage import backup, locations
from oned.storage.archive import targets
from oned.storage.archive.targets import Target
from oned.storage.bootstrap import forced_bootstrap_change, server_id_for
from oned.storage.inspection import read_only
from oned.storage.sealed import backups as sealed_backups
from oned.storage.sealed.keys import Keyring
from oned.storage.snapshot import NUMBER_MAX
from oned.storage.store import Store

NOTE = "founding"
"""A file in the state directory with the ID of the last completed rebuild."""

_ID_MAX = 128


class Request(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The JSON in ``ONED_REBUILD``.

    Attributes:
        id: identifies this rebuild.
        server: the name of the server that becomes the zone's only member.
        source: the location of the backup to start from; None for that server's own database.
        drop: reserved; databases are never dropped, they are renamed.
        time: with this, ``index`` or ``latest``, the source is an archive: see ``Target``.
        inactive: the zone stays inactive even if its original is gone.
        standby: the zone follows the archive from the target on, until it is promoted.
        roll_back_accounts: a federation's master waits for ``onezone federation resume``.
    """

    id: str
    server: str
    source: str | None = None
    drop: bool = False
    time: str | None = None
    index: Annotated[int, msgspec.Meta(ge=1, le=NUMBER_MAX)] | None = None
    latest: bool = False
    history: str | None = None
    inactive: bool = False
    standby: bool = False
    roll_back_accounts: bool = False

    def target(self) -> Target | None:
        """Return the point in the archive to restore, or None if the request names none.

        Raise ``ConfigError`` if the request's fields contradict each other.
        """
        target = targets.parse(
            time=self.time, index=self.index, latest=self.latest, history=self.history
        )
        if target is not None and self.source is None:
            raise ConfigError("a time, an index or latest needs an archive as the source")
        if target is None and self.standby:
            raise ConfigError("a standby needs an archive as the source, and latest")
        if self.roll_back_accounts and (self.source is None or self.standby):
            raise ConfigError("roll_back_accounts needs a source, and is not for a standby")
        return target


class Task(Enum):
    """One server's part in a rebuild."""

    NOTHING = auto()
    BEGIN_WITH_OWN = auto()
    """Become the zone's only member, with this server's own database."""
    BEGIN_WITH_BACKUP = auto()
    """Become the zone's only member, with a backup or an archive."""
    MAKE_WAY = auto()
    """Rename this server's database, because the zone is rebuilt on another server."""


@dataclass(frozen=True, slots=True)
class Held:
    """A summary of a database, read without opening it for writing.

    Attributes:
        term: of the last entry in its log; with ``index`` it shows which server is most up to date.
        index: of the last entry in its log.
        server_id: -1 when it belongs to no server.
    """

    zone_uuid: str
    server_id: int
    term: int
    index: int


def requested(environ: Mapping[str, str]) -> str:
    """Return ``ONED_REBUILD``, which the pods of release 0.7's operator call ``ONED_FOUNDING``."""
    return environ.get("ONED_REBUILD") or environ.get("ONED_FOUNDING", "")


def parse(text: str) -> Request | None:
    """Parse the value of ``ONED_REBUILD``. Return None if it is empty.

    Raises:
        ConfigError: it is not a valid request.
    """
    if not text.strip():
        return None
    try:
        request = msgspec.json.decode(text, type=Request)
        request.target()
    except (msgspec.MsgspecError, ConfigError) as error:
        raise ConfigError(f"ONED_REBUILD: {error}") from None
    if not (request.id.replace("-", "").isalnum() and len(request.id) <= _ID_MAX):
        raise ConfigError("ONED_REBUILD: id must be letters, digits and -")
    if request.drop:
        raise ConfigError("ONED_REBUILD: drop must be false, databases are kept under another name")
    return request


def decide(request: Request | None, *, done: str, server: str) -> Task:
    """Decide the task of ``server``, whose last completed rebuild has the ID ``done``."""
    if request is None or request.id == done:
        return Task.NOTHING
    if request.server != server:
        return Task.MAKE_WAY
    return Task.BEGIN_WITH_OWN if request.source is None else Task.BEGIN_WITH_BACKUP


def prepare(
    request: Request | None,
    config: Config,
    environment: Environment,
    restored: Callable[[Outcome], None] = lambda _outcome: None,
) -> Task:
    """Carry out this stopped server's part in a rebuild, and record the rebuild as done.

    The server that ``request`` names becomes the zone's only member, from its own database or a
    backup, and calls ``restored`` with the outcome. Any other server renames its database.

    Returns:
        The task that was carried out; ``NOTHING`` if there is no request, or it was done before.

    Raises:
        OnedError: the rebuild failed. Nothing was changed, or it can be repeated.
    """
    note = environment.var / NOTE
    task = decide(request, done=_done(note), server=environment.server_name)
    if request is None or task is Task.NOTHING:
        return Task.NOTHING
    database = environment.var / "one.db"
    _clear(environment.var)
    match task:
        case Task.BEGIN_WITH_OWN:
            restored(_begin_with_own(database, request, config, environment))
        case Task.BEGIN_WITH_BACKUP:
            restored(_begin_with_backup(database, request, config, environment))
        case Task.MAKE_WAY:
            with backup.claimed(database):
                backup.make_way(database, request.id)
    backup.write_whole(note, request.id.encode())
    return task


def held(database: Path) -> Held | None:
    """Return a database's zone UUID, server ID, and the term and index of its last log entry.

    Returns None if the database is missing or has no zone.

    Raises:
        StorageError: it cannot be read.
    """
    if not database.exists():
        return None
    with read_only(database) as connection:
        rows = dict(connection.execute("SELECT name, value FROM raft_state").fetchall())
        last = connection.execute(
            "SELECT term, log_index FROM logdb ORDER BY log_index DESC LIMIT 1"
        ).fetchone()
    if rows.get("initialised") != "1":
        return None
    term, index = last or (rows["base_term"], rows["base_index"])
    return Held(rows["zone_uuid"], int(rows["server_id"]), int(term), int(index))


def rebuild(
    store: Store,
    config: Config,
    environment: Environment,
    *,
    oneadmin: tuple[str, str] | None = None,
    also: Change = Change(),  # noqa: B008  # immutable
    inactive: bool = False,
    kept: Configuration = Configuration(),  # noqa: B008  # immutable
) -> None:
    """Turn the content of ``store`` into a zone whose only voter is this server.

    The whole log is applied first, including entries not known to be committed, because the longest
    log of any majority has every acknowledged entry. The zone is marked as a copy: it does not act
    on hosts until it is activated, because its original may still run. See
    ``oned.resources.zone.restores.copies``.

    Args:
        store: the database; nothing else uses it.
        config: oned.conf.
        environment: this server's identity.
        oneadmin: the administrator's name and new password; unchanged if None.
        also: a further change, applied in the same transaction.
        inactive: the zone stays inactive even if its original is gone.
        kept: the members to keep, including this server. The others become learners, so the leader
            replaces their databases. They are the original, so only the hosts are asked for it.
    """
    store.apply_all()
    also += Change(copies.marked(store, inactive=inactive, asks_servers=not kept.members))
    now = int(time.time())
    if config.federation.solo:
        store.force_bootstrap(
            also + forced_bootstrap_change(store, None, now=now, oneadmin=oneadmin),
            zone_uuid="",
            server_id=ServerId(-1),
            configuration=Configuration(()),
        )
        return
    certificate = config.peer.directory / f"{environment.server_name}.crt"
    wanted = config.federation.server_id
    known = server_id_for(store, environment.server_name)
    members = store.configurations()[-1][1]
    registered = members.get(known)
    environment = located(environment, config, registered.endpoint if registered else "")
    server = kept.named(environment.server_name) or member(
        store, environment, known if wanted == "AUTO" else ServerId(wanted)
    )
    learners = [replace(other, voter=False, disk="") for other in kept.members if other != server]
    # Use a new disk ID, because the logs of the excluded servers list the old one as a voter.
    server = replace(server, disk=str(uuid.uuid4()), voter=True)
    zone_uuid = pki.identity(certificate).zone_uuid
    # With the endpoint in the backup, FireEdge beside a copy would call the original zone.
    is_copy = zone_uuid != store.state.zone_uuid or is_copied_pod(members, environment)
    is_stated = urlsplit(environment.zone_endpoint).hostname != "localhost"
    endpoint = environment.zone_endpoint if is_copy and is_stated else None
    if is_copy and not is_stated and config.standby:  # It would send clients to the old primary.
        endpoint = server.endpoint
    store.force_bootstrap(
        also
        + forced_bootstrap_change(
            store, server, now=now, oneadmin=oneadmin, endpoint=endpoint, learners=learners
        ),
        zone_uuid=zone_uuid,
        server_id=server.server_id,
        configuration=Configuration(tuple(learners)).with_member(server),
    )


def member(store: Store, environment: Environment, server_id: ServerId) -> Member:
    """Return this server as the first member of a zone."""
    if server_id < 0:
        raise ConfigError("SERVER_ID must be AUTO or a number from 0 on")
    return Member(
        server_id,
        environment.server_name,
        environment.server_endpoint,
        environment.server_peer,
        disk=store.state.disk,
        voter=True,
    )


def read_credentials(path: Path) -> tuple[str, str]:
    """Read the administrator's name and password.

    Raises:
        ConfigError: the file is missing or malformed.
    """
    try:
        name, colon, password = textfiles.first_line(textfiles.read_text(path)).partition(":")
    except OSError as error:
        raise ConfigError(
            f"{path}: {error.strerror}. A new zone needs oneadmin's credentials there: "
            f"mkdir -p {path.parent}; (umask 077; echo oneadmin:PASSWORD > {path})"
        ) from error
    if not (name and colon and password):
        raise ConfigError(f"{path} must hold one line, oneadmin:PASSWORD")
    return name, password


def _begin_with_own(
    database: Path, request: Request, config: Config, environment: Environment
) -> Outcome:
    """Rebuild the zone in place from this server's database, and return the outcome to report.

    oneadmin's password is set to the one in the credentials file. Raises ``StorageError`` if the
    database has no zone.
    """
    if held(database) is None:
        raise StorageError(
            f"there is no zone in {database} to begin with: name another server, or a backup"
        )
    oneadmin = read_credentials(environment.auth_file)

    def lead(store: Store, also: Change) -> None:
        inactive = request.inactive or is_copied_pod(store.configurations()[-1][1], environment)
        rebuild(store, config, environment, oneadmin=oneadmin, also=also, inactive=inactive)

    return restoring.rebuild_in_place(database, lead, config)


def _begin_with_backup(
    database: Path, request: Request, config: Config, environment: Environment
) -> Outcome:
    """Rebuild the zone from the request's backup or archive, and return the outcome to report.

    An existing database is renamed and kept. oneadmin's password is set to the one in the
    credentials file.
    """
    assert request.source is not None
    oneadmin = read_credentials(environment.auth_file)
    environment.var.mkdir(parents=True, exist_ok=True)
    # After an interrupted attempt, the original database has already been renamed.
    aside = backup.aside(database, request.id)
    inactive = request.inactive or request.standby
    keyring = Keyring.of(config.path)
    with tempfile.TemporaryDirectory(prefix=".founding-", dir=environment.var) as directory:
        if target := request.target():
            source = restoring.from_archive(request.source, target, Path(directory), keyring)
        else:
            source = restoring.Source(Path(directory) / f"source{locations.SUFFIX}")
            locations.place(request.source).fetch(source.snapshot)
            sealed_backups.opened(source.snapshot, keyring)
        return restoring.restore(
            source,
            database,
            rebuild=lambda store, also: rebuild(
                store, config, environment, oneadmin=oneadmin, also=also, inactive=inactive
            ),
            config=config,
            former=aside if aside.exists() else database,
            replace=True,
            name=request.id,
            environment=environment,
            as_standby=request.standby,
            rollback=Rollback.IF_MASTER if request.roll_back_accounts else Rollback.NO,
        )


def has_run(environment: Environment) -> bool:
    """Whether this server took part in a rebuild: then it must never create another zone."""
    return bool(_done(environment.var / NOTE))


def _clear(directory: Path) -> None:
    """Remove the temporary files of an interrupted attempt, which hold whole databases."""
    for left_over in (*directory.glob(".founding-*"), *directory.glob(f"{backup.SCRATCH}*")):
        shutil.rmtree(left_over, ignore_errors=True)
    for left_over in directory.glob(f".{NOTE}.*"):
        left_over.unlink(missing_ok=True)


def _done(note: Path) -> str:
    """Return the ID of the last completed rebuild from the file ``note``; "" if it is missing."""
    try:
        return note.read_text().strip()
    except FileNotFoundError:
        return ""
    except OSError as error:
        raise StorageError(f"{note} cannot be read: {error.strerror}") from error
