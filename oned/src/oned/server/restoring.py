"""Restores a backup, or an archive up to a target, with precautions for the hosts' VMs."""

from __future__ import annotations

import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from enum import Enum, auto
from pathlib import Path
from typing import TypeAlias, cast

from oned.agent.protocol import Query, Result
from oned.clock_and_rng import SYSTEM
from oned.config import Config, Environment
from oned.errors import ConfigError, StorageError
from oned.model import activation, standby
from oned.model.access.callers import SERVER
from oned.model.access.rules import Rules
from oned.model.audit import histories as audit
from oned.model.calls.call import Call, Servers
from oned.model.calls.draft import Draft
from oned.model.federation import membership
from oned.model.federation.membership import Membership
from oned.model.observed import Observed
from oned.model.tables import attributes, levels, orders, zone_history
from oned.model.tables.entry import Change
from oned.model.tables.levels import Level
from oned.model.zones import LOCAL_ZONE
from oned.resources.zone.restores import federated, precautions
from oned.resources.zone.restores.future import Future
from oned.resources.zone.restores.precautions import Findings
from oned.resources.zone.standby import following
from oned.server import stored_settings
from oned.storage import backup
from oned.storage.archive import local_log, replay, targets
from oned.storage.archive.catalog import History, Name
from oned.storage.archive.files import Archive
from oned.storage.archive.targets import Route, Target
from oned.storage.sealed.keys import NO_KEYS, Keyring
from oned.storage.snapshot import Header
from oned.storage.store import Store

HISTORIES_READ = 8
"""How many of the latest histories a restore searches for VMs.

Each costs as much as the restore.
"""

Rebuild: TypeAlias = Callable[[Store, Change], None]
"""Turns the restored content into a zone, and applies a further change."""


@dataclass(slots=True)
class Outcome:
    """What was restored.

    Attributes:
        header: of the backup, or of the base snapshot.
        time_us: of the last change that was replayed; 0 if none was.
        warnings: later copies of the zone that could not be read, and a wrong ``one_key``.
        federation: what the restore does there; nothing for a zone that stands alone.
    """

    header: Header | None = None
    history: str = ""
    zone_id: int = LOCAL_ZONE
    index: int = 0
    time_us: int = 0
    findings: Findings = field(default_factory=Findings)
    warnings: list[str] = field(default_factory=list)
    federation: list[str] = field(default_factory=list)


class Rollback(Enum):
    """Whether a restored master waits to roll the federation's accounts back."""

    NO = auto()
    REQUIRED = auto()
    IF_MASTER = auto()
    """Any other zone is restored with a warning, because nobody is there to repeat the command."""


@dataclass(frozen=True, slots=True)
class Source:
    """A local snapshot file and, for an archive, the route from it to the target."""

    snapshot: Path
    archive: Archive | None = None
    histories: tuple[History, ...] = ()
    route: Route | None = None
    target: Target = Target()


def from_archive(
    location: str, target: Target, scratch: Path, keyring: Keyring = NO_KEYS
) -> Source:
    """Find the target, and fetch its base into ``scratch``.

    Raises:
        StorageError: the archive cannot be read, or does not have the target.
    """
    archive = Archive(location, keyring)
    histories = archive.histories()
    try:
        route = targets.choose(histories, target)
    except StorageError as error:
        raise StorageError(f"cannot restore from {location}: {error}") from None
    for base in reversed([each for each in route.run.bases if each <= route.base]):
        try:
            path = archive.fetch(route.history.name, base, scratch)
        except StorageError as error:  # replay from an earlier base instead
            failure = error
        else:
            return Source(path, archive, tuple(histories), route._replace(base=base), target)
    raise failure


def restore(
    source: Source,
    database: Path,
    *,
    rebuild: Rebuild | None,
    config: Config,
    former: Path,
    replace: bool,
    name: str = "",
    environment: Environment | None = None,
    as_standby: bool = False,
    rollback: Rollback = Rollback.NO,
) -> Outcome:
    """Create ``database``: see ``backup.restore``.

    Args:
        source: the backup or archive.
        database: the path of the new database.
        rebuild: None for a plain copy, which gets no precautions.
        config: oned.conf.
        former: the zone's previous database on this server; it need not exist.
        replace: move an existing database aside.
        name: the suffix for that database.
        environment: of the server whose ``one_key`` is checked.
        as_standby: the zone goes on to follow the archive. ``rebuild`` must keep it inactive.
        rollback: it needs ``rebuild``.
    """
    if as_standby and config.standby is None:
        raise ConfigError(f"{config.path}: a standby needs STANDBY = [ LOCATION = ... ]")
    outcome, scratch = Outcome(), source.snapshot.parent

    def finish(store: Store) -> None:
        if source.archive and source.route:
            outcome.history = str(source.route.history.name)
            reached = replay.replay(source.archive, source.route, source.target, store, scratch)
            outcome.time_us = reached.time_us
        outcome.zone_id, outcome.index = membership.zone_id(store), store.state.applied
        if environment is not None:
            outcome.warnings += stored_settings.key_warnings(store, config, environment)
        own = membership.read(store)
        if rebuild is None:
            if not store.configurations()[-1][1].members:  # A solo server leads it at once.
                outcome.federation = federated.notes(own, _later_membership(former, Future()))
            return
        if as_standby:
            rebuild(store, _standby_change(source, store, outcome))
        elif standby.read(store) is not None:  # it stays one, and takes precautions when promoted
            _may_hold("the restored zone is a standby", rollback, outcome)
            rebuild(store, Change())
        else:
            call = _call(store, config)
            future = _future(source, store, former, outcome.warnings)
            later = _later_membership(former, future)
            hold = _may_hold(federated.why_no_rollback(own, later), rollback, outcome)
            outcome.federation = federated.notes(own, later, is_held=hold)
            outcome.findings = precautions.take(Draft(call), future, hold=hold)
            record = audit.begin_in(call, "point in time" if source.archive else "backup")
            rebuild(store, Change((*call.changes, *record)))

    outcome.header = backup.restore(
        source.snapshot, database, finish=finish, replace=replace, name=name
    )
    return outcome


def _may_hold(objection: str, rollback: Rollback, outcome: Outcome) -> bool:
    if objection and rollback is Rollback.REQUIRED:
        raise StorageError(f"nothing was changed: no accounts can be rolled back, as {objection}")
    if objection and rollback is Rollback.IF_MASTER:
        outcome.warnings.append(f"no accounts are rolled back, as {objection}")
    return not objection and rollback is not Rollback.NO


def _later_membership(former: Path, future: Future) -> Membership:
    """The zone's last known place in a federation, also if ``former`` is of another history."""
    if future.federation:
        return future.federation.own
    if former.exists():
        with suppress(StorageError), local_log.opened(former) as log:
            return membership.read(log.reader)
    return membership.ALONE


def _standby_change(source: Source, restored: Store, outcome: Outcome) -> Change:
    assert source.route is not None, "only an archive can be followed"
    if levels.of(restored) < Level.SAFEGUARDS:
        raise StorageError(
            f"a standby needs a primary of zone level {Level.SAFEGUARDS.value}: see 'onezone level'"
        )
    if activation.is_inactive_import(restored):
        raise StorageError("the primary was imported and is not active: activate it first")
    index, term = restored.last()
    time_us = max(outcome.time_us, source.route.base.time_us)
    position = standby.Standby(history=outcome.history, index=index, term=term, time_us=time_us)
    return Change(attributes.put(*following.begun(restored, position).row()))


def _future(source: Source, restored: Store, former: Path, warnings: list[str]) -> Future:
    """Read the ends of the archive's histories, and then the former database if it is later."""
    future, history = Future(), zone_history.read(restored)
    own = Name.of(restored.state.zone_uuid, history)
    ends = {own[:3]: int(restored.state.applied)}
    for later in _later_histories(source, restored.state.applied):
        assert source.archive is not None
        with _optional(f"the end of history {later.name}", warnings):
            with _at_end(source.archive, later, source.snapshot.parent) as store:
                future.add(store)
            ends[later.name[:3]] = store.state.applied
    if former.exists():
        with _optional(str(former), warnings), local_log.opened(former) as log:
            is_ancestor = zone_history.is_older(zone_history.read(log.reader), history)
            is_later = log.applied > ends.get(log.name[:3], 0) and not is_ancestor
            if log.name.origin == own.origin and is_later:
                future.add(log.reader)
    return future


def _later_histories(source: Source, index: int) -> list[History]:
    if (route := source.route) is None:
        return []
    found = [
        each
        for each in source.histories
        if each.windows and each.name.origin == route.history.name.origin
        if each.until_us >= route.base.time_us
        if each is not route.history or each.windows[-1].end.at > index
    ]
    return found[-HISTORIES_READ:]


@contextmanager
def _at_end(archive: Archive, history: History, scratch: Path) -> Iterator[Store]:
    route = targets.choose([history], Target())
    with tempfile.TemporaryDirectory(dir=scratch) as made:
        store = Store(Path(made) / "one.db")
        try:
            store.install(archive.fetch(history.name, route.base, Path(made)))
            replay.replay(archive, route, Target(), store, Path(made))
            yield store
        finally:
            store.close()


@contextmanager
def _optional(what: str, warnings: list[str]) -> Iterator[None]:
    """Turn errors into warnings. Damage after the target may be the reason for the restore."""
    try:
        yield
    except StorageError as error:
        warnings.append(f"{what} cannot be searched for later VMs: {error}")


class _Facts:
    """The facts for a call on a stopped zone: only its tables."""

    cipher = None

    def __init__(self, store: Store) -> None:
        self.rows, self.scan = store.rows, store.scan
        self.rules = Rules.read(store, zone_id=membership.zone_id(store))
        self.observed = Observed()

    def ask(self, target: orders.Target, query: Query) -> Result:
        raise RuntimeError(f"a restore does not ask {target.host} for {query['query']}")

    def last_id(self, table: str) -> None:
        del table


def _call(store: Store, config: Config) -> Call:
    return Call(
        method="onedb restore",
        caller=SERVER,
        facts=_Facts(store),
        servers=cast("Servers", None),
        config=config,
        now=int(time.time()),
        fresh=SYSTEM.token(32),
    )
