"""Restores a backup, or an archive up to a target point, to a server's database.

The hosts may have VMs that are newer than the restored data. So a restore collects what later
copies of the zone know, the *future*, and takes precautions against colliding with it, such as
skipping IDs and holding back pending actions: see ``oned.resources.zone.restores``.
"""

import time
from collections.abc import Callable
from contextlib import closing, suppress
from dataclasses import dataclass, field
from enum import Enum, auto
from pathlib import Path
from typing import cast

from oned.agent.protocol import Query, Result
from oned.base.clock_and_rng import SYSTEM
from oned.base.errors import ConfigError, StorageError
from oned.config import Config, Environment
from oned.conversion import gate
from oned.model import activation, standby
from oned.model.access.callers import SERVER
from oned.model.access.rules import Rules
from oned.model.audit import histories as audit
from oned.model.calls.call import Call, Servers
from oned.model.calls.draft import Draft
from oned.model.federation import membership
from oned.model.federation.membership import Membership
from oned.model.observed import Observed
from oned.model.tables import attributes, orders
from oned.model.tables.entry import Change
from oned.model.zones import LOCAL_ZONE
from oned.resources.notifications import receivers
from oned.resources.notifications.receivers import Receiver
from oned.resources.zone.restores import federated, precautions
from oned.resources.zone.restores.future import Future
from oned.resources.zone.restores.precautions import Findings
from oned.resources.zone.standby import following
from oned.server import lost_changes, stored_settings
from oned.storage import backup, snapshot
from oned.storage.archive import local_log, replay, targets
from oned.storage.archive.catalog import History
from oned.storage.archive.files import Archive
from oned.storage.archive.targets import Route, Target
from oned.storage.sealed.keys import NO_KEYS, Keyring
from oned.storage.snapshot import Header
from oned.storage.store import Store
lazy from oned.conversion import restores

type Rebuild = Callable[[Store, Change], None]
"""Turns the restored content into a zone, and applies a further change."""


@dataclass(slots=True)
class Outcome:
    """What was restored.

    Attributes:
        header: of the backup, or of the base snapshot.
        time_us: of the last change that was replayed; 0 if none was.
        warnings: later copies of the zone that could not be read, and a wrong ``one_key``.
        federation: what the restore does there; nothing for a zone that stands alone.
        receivers: of notifications; None for a copy that will get its data from a leader.
    """

    header: Header | None = None
    history: str = ""
    zone_id: int = LOCAL_ZONE
    index: int = 0
    time_us: int = 0
    findings: Findings = field(default_factory=Findings)
    warnings: list[str] = field(default_factory=list)
    federation: list[str] = field(default_factory=list)
    receivers: list[Receiver] | None = None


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
    keyring: Keyring | None = None
    """Opens the archive in oned.conf too; None for the server's own keys."""


def from_archive(
    location: str, target: Target, scratch: Path, keyring: Keyring = NO_KEYS
) -> Source:
    """Download the last readable base before ``target`` into ``scratch``, and return a ``Source``.

    The source also says which of the archive's log entries lead from that base to the target.

    Raises:
        StorageError: the archive cannot be read, or does not have the target.
    """
    archive = Archive(location, keyring)
    histories = archive.histories()
    try:
        route = targets.choose(histories, target)
    except StorageError as error:
        raise StorageError(f"cannot restore from {location}: {error}") from None
    for base in reversed([candidate for candidate in route.run.bases if candidate <= route.base]):
        try:
            path = archive.fetch(route.history.name, base, scratch)
        except StorageError as error:  # replay from an earlier base instead
            failure = error
        else:
            return Source(
                path, archive, tuple(histories), route._replace(base=base), target, keyring
            )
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
    """Create ``database`` from a backup or archive, and return a summary of what was restored.

    See also ``backup.restore``.

    Args:
        source: the backup or archive.
        database: the path of the new database.
        rebuild: turns the data into a zone; None for a plain copy, which gets no precautions.
        config: oned.conf.
        former: the zone's previous database on this server; it need not exist.
        replace: move an existing database aside.
        name: the suffix for that database.
        environment: of the server whose ``one_key`` is checked.
        as_standby: the zone goes on to follow the archive. ``rebuild`` must keep it inactive.
        rollback: whether a federation's master waits to roll accounts back. Needs ``rebuild``.
    """
    if as_standby and config.standby is None:
        raise ConfigError(f"{config.path}: a standby needs STANDBY = [ LOCATION = ... ]")
    outcome = Outcome()
    scratch = source.snapshot.parent

    def finish(store: Store) -> None:
        """Replay any archived log into the restored snapshot, and fill in ``outcome``.

        Then call ``rebuild``, if given, with the precautions or with a new standby's position.
        """
        if source.archive and source.route:
            outcome.history = str(source.route.history.name)
            reached = replay.replay(source.archive, source.route, source.target, store, scratch)
            outcome.time_us = reached.time_us
        outcome.zone_id = membership.zone_id(store)
        outcome.index = store.state.applied
        if environment is not None:
            outcome.warnings += stored_settings.key_warnings(store, config, environment)
        own = membership.read(store)
        if rebuild is None:
            if not store.configurations()[-1][1].members:  # A solo server leads it at once.
                outcome.federation = federated.notes(own, _later_membership(former, Future()))
                outcome.receivers = receivers.ROWS.values(store)
            return
        outcome.receivers = receivers.ROWS.values(store)
        if as_standby:
            rebuild(store, _standby_change(source, store, outcome))
        elif standby.read(store) is not None:  # it stays one, and takes precautions when promoted
            _waits_for_rollback("the restored zone is a standby", rollback, outcome)
            rebuild(store, Change())
        else:
            call = _call(store, config)
            future = _future(source, store, former, config, outcome.warnings)
            saved_at = snapshot.read_header(source.snapshot).changed_at
            future.time = outcome.time_us // 10**6 if outcome.time_us else saved_at
            later = _later_membership(former, future)
            hold = _waits_for_rollback(federated.why_no_rollback(own, later), rollback, outcome)
            outcome.federation = federated.notes(own, later, is_held=hold)
            outcome.findings = precautions.take(_draft(call), future, hold=hold)
            record = audit.begin_in(call, "point in time" if source.archive else "backup")
            rebuild(store, Change((*call.changes, *record)))

    outcome.header = backup.restore(
        source.snapshot, database, finish=finish, replace=replace, name=name
    )
    return outcome


def rehearse(
    source: Source,
    *,
    config: Config = Config(),  # noqa: B008  # immutable
    former: Path | None = None,
    environment: Environment | None = None,
    rollback: Rollback = Rollback.NO,
) -> Outcome:
    """Restore ``source`` into a temporary database beside its snapshot, and return the outcome.

    With ``former``, the server's database, this includes the precautions. See ``restore``.
    """
    database = source.snapshot.parent / "rehearsal" / "one.db"
    return restore(
        source,
        database,
        rebuild=(lambda _store, _also: None) if former else None,
        config=config,
        former=former or database,
        replace=False,
        environment=environment,
        rollback=rollback,
    )


def rebuild_in_place(
    database: Path, rebuild: Rebuild, config: Config, keyring: Keyring | None = None
) -> Outcome:
    """Apply the whole log of a stopped server's ``database``, and call ``rebuild`` on it."""
    with closing(Store(database)) as store:
        store.apply_all()
        outcome = Outcome(zone_id=membership.zone_id(store), index=store.state.applied)
        outcome.receivers = receivers.ROWS.values(store)
        also = Change()
        if standby.read(store) is None:  # A standby catches up from its archive instead.
            outcome.federation = federated.notes(membership.read(store), membership.ALONE)
            also = take_precautions(store, config, outcome, keyring)
            also += Change(audit.begin(store, "lost quorum", int(time.time())))
        rebuild(store, also)
        store.sync()
    return outcome


def _waits_for_rollback(objection: str, rollback: Rollback, outcome: Outcome) -> bool:
    """Return True if a rollback of the federation's accounts is requested and possible.

    ``objection`` is the reason why it is impossible, or "". With one, ``REQUIRED`` raises
    ``StorageError``, and ``IF_MASTER`` adds a warning to ``outcome``.
    """
    if objection and rollback is Rollback.REQUIRED:
        raise StorageError(f"nothing was changed: no accounts can be rolled back, as {objection}")
    if objection and rollback is Rollback.IF_MASTER:
        outcome.warnings.append(f"no accounts are rolled back, as {objection}")
    return not objection and rollback is not Rollback.NO


def _later_membership(former: Path, future: Future) -> Membership:
    """Return the zone's last known membership in a federation, or ``ALONE`` if there is none.

    It comes from ``future``, or else from the server's previous database, ``former``, even if that
    is unrelated to the restored data.
    """
    if future.federation:
        return future.federation.own
    if former.exists():
        with suppress(StorageError), local_log.opened(former) as log:
            return membership.read(log.reader)
    return membership.ALONE


def _standby_change(source: Source, restored: Store, outcome: Outcome) -> Change:
    """Return the change that makes a restored zone a standby, at its position in the archive.

    Raises ``StorageError`` if the primary's storage format (its level) is too old, or if the
    primary was imported from OpenNebula and is not activated yet.
    """
    assert source.route is not None, "only an archive can be followed"
    if gate.is_closed(restored):
        restores.check_primary(restored)
    if activation.is_inactive_import(restored):
        raise StorageError("the primary was imported and is not active: activate it first")
    index, term = restored.last()
    time_us = max(outcome.time_us, source.route.base.time_us)
    position = standby.Standby(history=outcome.history, index=index, term=term, time_us=time_us)
    return Change(attributes.put(*following.begun(restored, position).row()))


def _future(
    source: Source, restored: Store, former: Path, config: Config, warnings: list[str]
) -> Future:
    """Return what the server's former databases and the archives have beyond the restored point.

    Append to ``warnings`` for each that cannot be read.
    """
    search = lost_changes.Search(restored, warnings)
    scratch = source.snapshot.parent
    search.read_databases(former)
    if source.archive:
        search.read_archive(source.archive, list(source.histories), scratch)
    if not (
        source.archive and config.archive and source.archive.location == config.archive.location
    ):
        search.read_configured_archive(config, scratch, source.keyring)
    return search.future


def take_precautions(
    store: Store, config: Config, outcome: Outcome, keyring: Keyring | None = None
) -> Change:
    """Return the precautions, as an unapplied change, for a rebuild from a server's own database.

    They are based on replaced databases and the configured archive. ``outcome`` gets the findings
    and warnings.
    """
    search = lost_changes.Search(store, outcome.warnings)
    call = _call(store, config)
    search.future.time = snapshot.changed_at(store.rows, store.state.applied)
    search.read_databases(store.path)
    search.read_configured_archive(config, store.path.parent, keyring)
    outcome.findings = precautions.take(_draft(call), search.future)
    return Change(call.changes)


def note_move(store: Store, config: Config, outcome: Outcome) -> Change | None:
    """Return the unapplied change for a database that has only moved, or None if it is outdated.

    It is outdated if a replaced database or the configured archive is newer. ``outcome`` gets the
    warnings.
    """
    warnings: list[str] = []
    search = lost_changes.Search(store, warnings)
    search.read_databases(store.path)
    search.read_configured_archive(config, store.path.parent)
    if search.future.has_later_copy:
        return None
    outcome.warnings += warnings
    call = _call(store, config)
    precautions.note_move(Draft(call))
    return Change(call.changes)


def _draft(call: Call) -> Draft:
    """Return a draft for the precautions, with the rows that they need of an unconverted zone."""
    draft = Draft(call)
    if gate.is_closed(call.reader):
        restores.prepare(draft)
    return draft


class _Facts:
    """The facts for a call on a stopped zone: only its tables."""

    cipher = None

    def __init__(self, store: Store) -> None:
        self.rows = store.rows
        self.scan = store.scan
        self.rules = Rules.read(store, zone_id=membership.zone_id(store))
        self.observed = Observed()

    def ask(self, target: orders.Target, query: Query) -> Result:
        """Raise ``RuntimeError``, because a restore must not query hosts."""
        raise RuntimeError(f"a restore does not ask {target.host} for {query['query']}")

    def last_id(self, table: str) -> None:
        """Return None: a stopped zone has allocated no IDs beyond those in its tables."""
        del table


def _call(store: Store, config: Config) -> Call:
    """Return a ``Call`` by the server itself, for running resource code on a stopped database."""
    return Call(
        method="onedb restore",
        caller=SERVER,
        facts=_Facts(store),
        servers=cast("Servers", None),
        config=config,
        now=int(time.time()),
        fresh=SYSTEM.token(32),
    )
