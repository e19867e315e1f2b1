"""Opens a starting server's database, and creates a zone in it or verifies its identity."""

import asyncio
import os
import secrets
import time
from collections.abc import Callable
from pathlib import Path

import structlog

from oned.agent.backoff import Backoff
from oned.base.errors import (
    DatabaseDamaged,
    DatabaseFailed,
    PeerError,
)
from oned.config import Config, Environment
from oned.net.pki import ssh
from oned.raft.types import Configuration, ServerId
from oned.server import (
    copy_detection,
    forced_bootstrap,
    identity,
    mysql_copy,
    service_files,
    stored_settings,
)
from oned.server.identity import Owner
from oned.storage.bootstrap import bootstrap_change
from oned.storage.engine import Engine, SQLiteEngine, sync_path
from oned.storage.mirror import Mirror
from oned.storage.store import Store
from oned.transactions.vault import Vault

SEED = ServerId(0)
"""The ID of the server that creates the zone."""

OPEN_PAUSE_SECONDS = (0.2, 2.0)
"""The first and the longest pause between attempts to open a database on a full or bad disk."""

_log = structlog.get_logger()


async def wait_until_open(
    config: Config,
    environment: Environment,
    kind: Callable[[Path, Mirror | None], Store] = Store,
    engine: Callable[[Path], Engine] = SQLiteEngine,
) -> Store:
    """Open this server's database, and retry while the disk fails.

    If the zone has other voters, a corrupt database is replaced with an empty one, which the leader
    fills. MySQL is awaited only before a new zone is created, because it may hold the old one.

    Raises:
        StorageError: a permanent problem.
    """
    path = environment.var / "one.db"
    loop = asyncio.get_running_loop()
    pauses = iter(Backoff(*OPEN_PAUSE_SECONDS))

    def opened() -> Store:
        """Open and return the store, with its MySQL mirror if one is configured. This blocks."""
        return kind(path, mysql_copy.build(config, environment))

    while True:
        try:
            return await loop.run_in_executor(None, opened)
        except DatabaseFailed as error:
            _log.error("the database cannot be opened, it is tried again", error=str(error))
            await asyncio.sleep(next(pauses))
        except DatabaseDamaged as error:
            if config.federation.solo or not Store.others_vote(path):
                raise identity.damaged(path, error) from error
            aside = Store.put_aside(path, engine=engine)
            _log.error("the database is put aside", error=str(error), path=str(aside))


def bootstrap(store: Store, config: Config, environment: Environment, *, zone_uuid: str) -> None:
    """Create a zone with this server as its only voter, or a solo zone without members.

    Also write the services' credential files, and create the encryption key and the SSH key for
    hosts if they are missing. The zone protects its credentials, unless there can be no key.
    """
    solo = config.federation.solo
    server = None
    if not solo:
        server = forced_bootstrap.member(store, environment, SEED)
    oneadmin = forced_bootstrap.read_credentials(environment.auth_file)
    vault = Vault(stored_settings.key_files(config, environment))
    if vault.read() is None:
        _write_key(environment.key_file)
    store.offer_key(key := vault.read())
    change = bootstrap_change(
        oneadmin=oneadmin,
        serveradmin_password=secrets.token_hex(16),
        zone_endpoint=config.federation.master_oned or environment.zone_endpoint,
        server=server,
        now=int(time.time()),
        config=config,
        key=key,
    )
    try:
        ssh.create_key(environment.ssh_directory)
    except PeerError as error:
        _log.warning("the SSH key for hosts cannot be created", error=str(error))
    store.bootstrap(
        change,
        zone_uuid=zone_uuid,
        server_id=ServerId(-1) if server is None else SEED,
        configuration=Configuration(() if server is None else (server,)),
    )
    service_files.provide(environment.var, store)
    _log.info("zone created", server=environment.server_name, solo=solo)


def _write_key(path: Path) -> None:
    """Write a new random key for encrypted attributes to ``path``, unless that file exists.

    A failure is only logged.
    """
    try:
        _write_secret(path, f"{secrets.token_hex(32)}\n")
    except OSError as error:
        _log.info("no key is made", path=str(path), reason=error.strerror)


def _write_secret(path: Path, text: str) -> None:
    """Create and sync a file with mode 0600. Raise ``FileExistsError`` if it exists."""
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    with open(descriptor, "w") as file:  # noqa: PTH123 (a descriptor)
        file.write(text)
    sync_path(path)
    sync_path(path.parent)


def settle_identity(
    store: Store, config: Config, environment: Environment, zone_uuid: str | None
) -> None:
    """Create a zone in an empty database, or verify that an existing one is this server's.

    If this server may not create a zone, the database stays empty until a leader sends a snapshot.
    An existing database gets this server's zone UUID and ID. If a zone's only database last ran
    elsewhere, it is marked as a copy, which must look for its original before it acts on hosts.

    ``zone_uuid`` is the zone in this server's certificate; None for a solo server.

    Raises:
        OnedError: the database does not fit the settings, or is empty in place of a lost one that
            no other server has.
    """
    state = store.state
    if not state.initialised and store.replaces:
        identity.refuse_to_lose(store.path, solo=config.federation.solo)
        _log.warning("the database is new in place of another one: the zone has to send its copy")
        return
    if not state.initialised:
        copy_detection.settle(store, solo=config.federation.solo)
        if config.federation.solo:
            bootstrap(store, config, environment, zone_uuid="")
        elif environment.may_bootstrap and forced_bootstrap.has_run(environment):
            _log.warning("the zone was rebuilt on another server, which has to send its copy")
        elif environment.may_bootstrap and zone_uuid is not None:
            bootstrap(store, config, environment, zone_uuid=zone_uuid)
        else:
            _log.warning(
                "no zone yet: the leader sends it once this server is added there with 'onezone"
                " server-add'",
                name=environment.server_name,
            )
        return
    server_id = identity.server_id(
        Owner.of(store), config.federation.server_id, zone_uuid, environment.server_name
    )
    if zone_uuid is not None and (state.zone_uuid, state.server_id) != (zone_uuid, server_id):
        # The database was created solo, or is a copy that no leader has adopted under its former
        # ID.
        store.adopt(zone_uuid=zone_uuid, server_id=server_id, hard_state=state.hard_state)
    copy_detection.settle(store, solo=config.federation.solo, config=config)
