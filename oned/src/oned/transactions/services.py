"""The state that all transactions of a server share."""

from collections.abc import Callable, Iterator, Sequence
from functools import cached_property, partial
from itertools import count
from pathlib import Path

from msgspec import Struct

from oned.base.clock_and_rng import Sources
from oned.config import Config
from oned.conversion import gate
from oned.model import activation, standby, zones
from oned.model.access import rules
from oned.model.access.callers import Caller
from oned.model.access.rules import Rules
from oned.model.calls.call import Call, Facts
from oned.model.calls.data_migrations import PROGRESS
from oned.model.calls.failures import level_too_low, transient
from oned.model.calls.registry import Method
from oned.model.calls.values import Answer
from oned.model.common.extracts import Extracts
from oned.model.federation import membership
from oned.model.federation.membership import Membership
from oned.model.observed import Observed
from oned.model.tables import attributes, levels
from oned.model.tables.entry import Reader
from oned.model.tables.rows import Key
from oned.resources.accounts import receipts
from oned.resources.reactions.fencing.forecasts import Forecasts
from oned.transactions.audit import Audit
from oned.transactions.database import ReplicatedDatabase
from oned.transactions.fair_scheduling import Turns
from oned.transactions.hashing import Hasher
from oned.transactions.streams import NoStreams, Streams
from oned.transactions.vault import Vault


class Followed[T]:
    """A cached value that is read again when one of its tables changes."""

    def __init__(
        self, database: ReplicatedDatabase, table: str, read: Callable[[Reader], T], *others: str
    ) -> None:
        """Cache the result of ``read``, which depends on ``table`` and the tables ``others``."""
        self._database = database
        self._tables = (table, *others)
        self._read = read
        self._found: tuple[int, T] | None = None

    @property
    def value(self) -> T:
        """The cached value, which is first read again if one of its tables has changed."""
        version = self._database.table_version(*self._tables)
        if self._found is None or self._found[0] != version:
            self._found = version, self._read(self._database.reader)
        return self._found[1]


class ZoneState(Struct, frozen=True):
    """What every call needs to know about its zone. It is read again only after a change.

    Attributes:
        membership: the zone's ID, and its role in a federation.
        row: the zone's own row, on which every decision depends.
        phase: ACTIVE, unless the zone was imported or copied, and may not contact its hosts yet.
        is_read_only: it is a standby, or has handed over to one.
        is_disabled: an administrator has told it to refuse changes.
        is_closed: it is not converted yet: see ``oned.conversion``.
    """

    membership: Membership
    row: Key
    level: int
    phase: activation.Phase
    is_read_only: bool
    is_disabled: bool
    is_closed: bool

    @classmethod
    def read(cls, reader: Reader) -> ZoneState:
        own = membership.read(reader)
        phase = activation.phase(reader)
        return cls(
            own,
            Key(zones.KIND.table, "oid", own.zone_id),
            levels.of(reader),
            phase,
            is_read_only=phase is activation.Phase.INACTIVE and standby.is_read_only(reader),
            is_disabled=zones.is_disabled(reader, own.zone_id),
            is_closed=gate.is_closed(reader),
        )


class TransactionServices:
    """The database, settings and caches that transactions use.

    Args:
        database: the replicated database.
        config: oned.conf.
        sources: clocks and random numbers.
        keys: files that may hold the key of encrypted attributes.
        count_rejection: records a refused call, by reason.
        encode: turns a method's result into the bytes of its response.
    """

    def __init__(
        self,
        database: ReplicatedDatabase,
        config: Config,
        *,
        sources: Sources,
        keys: Sequence[Path],
        count_rejection: Callable[[str], None],
        encode: Callable[[Answer], bytes],
    ) -> None:
        """Set up a server's shared caches, scheduler, key vault and audit trail.

        ``keys`` are the files that may hold the encryption key. ``count_rejection`` counts a
        refused call by its reason, and ``encode`` turns a method's result into response bytes.
        """
        self.database = database
        self.config = config
        self.count_rejection = count_rejection
        self.encode = encode
        self.observed = Observed()
        self.streams: Streams = NoStreams()
        self.turns = Turns(sources.now)
        self.hasher = Hasher()
        self.vault = Vault(keys)
        self.observed.key_file = self.vault.read
        self.observed.extracts = Extracts(database.table_version, lambda: database.reader)
        self.forecasts = self.observed.forecasts = Forecasts(database.table_version, sources.now)
        self.sources = sources
        self.zone = Followed(
            database, attributes.TABLE, ZoneState.read, zones.KIND.table, PROGRESS.name
        )
        self.conversion_error = ""
        """Why the last batch of the conversion failed on this server."""
        self._rules = Followed(database, rules.TABLE, self._read_rules)
        self._rules_of = zones.LOCAL_ZONE
        self.audit = Audit(database, sources, is_enabled=config.audit.enabled)

    @property
    def membership(self) -> Membership:
        """The zone's ID, and its role in a federation."""
        return self.zone.value.membership

    @property
    def zone_id(self) -> int:
        """The zone's ID, which changes when it joins a federation."""
        return self.zone.value.membership.zone_id

    @property
    def rules(self) -> Rules:
        """The access rules at the applied index."""
        return self.rules_of(self.zone_id)

    def rules_of(self, zone_id: int) -> Rules:
        """Return the current ACL rules, set up for the zone ``zone_id``.

        The last result is cached.
        """
        if zone_id != self._rules_of:
            self._rules = Followed(self.database, rules.TABLE, self._read_rules)
            self._rules_of = zone_id
        return self._rules.value

    def _read_rules(self, reader: Reader) -> Rules:
        return Rules.read(reader, zone_id=self._rules_of)

    @property
    def zone_disabled(self) -> bool:
        return self.zone.value.is_disabled

    @property
    def level(self) -> int:
        """The zone's level, which determines the features and stored formats that it may use."""
        return self.zone.value.level

    @property
    def phase(self) -> activation.Phase:
        """ACTIVE, unless the zone was imported or copied, and may not contact its hosts yet."""
        return self.zone.value.phase

    @property
    def is_read_only(self) -> bool:
        """Whether the zone is a standby replica of another, or has handed its role over to a
        standby.
        """
        return self.zone.value.is_read_only

    @property
    def is_closed(self) -> bool:
        """Whether the zone is not converted yet, and so refuses calls: see ``oned.conversion``."""
        return self.zone.value.is_closed

    def keeps_receipts(self, *, at_master: bool) -> bool:
        """Return True if every server that may run a write stores a receipt for its key.

        ``at_master`` is the method's: a slave zone passes such a write to its master.
        """
        zone = self.zone.value
        if at_master and zone.membership.is_slave and zone.membership.epoch:
            return zone.membership.epoch.level >= membership.SAFE_DEFAULTS
        return zone.level >= levels.Level.SAFE_DEFAULTS and not zone.is_read_only

    def new_key(self) -> str:
        """Return a dated idempotency key for a write that this server passes on.

        Keys count up from a random number, so that their receipts share pages of the database.
        """
        return receipts.dated(self.now(), f"{next(self._key_numbers):016x}")

    @cached_property
    def _key_numbers(self) -> Iterator[int]:
        return count(int(self.sources.token(8), 16) // 2)

    def why_closed(self) -> str:
        """Say how far the zone's conversion is, and what holds it up; "" if the zone is open."""
        if not self.is_closed:
            return ""
        database = self.database
        obstacle = "" if self.is_read_only else database.conversion_obstacle()
        if self.conversion_error and database.leads():
            obstacle = f"The last attempt failed: {self.conversion_error}"
        return gate.reason(database.reader, obstacle)

    def check_open(self, method: str) -> None:
        """Raise a transient ``Failure`` if the zone is closed to a client's call of ``method``."""
        zone = self.zone.value
        if zone.is_closed and not gate.admits(method, is_read_only=zone.is_read_only):
            raise transient(f"Cannot process request, {self.why_closed()}")

    def check_level(self, method: Method) -> None:
        """Refuse ``method`` if it needs a higher zone level (feature version) than the zone has.

        Raises:
            Failure: its text names the servers to upgrade, or says that the level is held.
        """
        if method.level > levels.FLOOR and method.level > self.level:
            raise level_too_low(method.name, self.database.lagging(method.level))

    def now(self) -> int:
        """The zone's time, in seconds since the epoch."""
        return int(self.sources.wall())

    def call(
        self,
        method: str,
        caller: Caller,
        facts: Facts,
        zone: ZoneState | None = None,
        fresh: Callable[[], str] | None = None,
    ) -> Call:
        """Create the ``Call`` context for a handler, at the current time.

        ``facts`` reads the tables. ``zone`` defaults to the current state. ``fresh`` supplies the
        random digits from which the handler can make a secret; by default, it generates them.
        """
        zone = zone or self.zone.value
        sources = self.sources
        return Call(
            method=method,
            caller=caller,
            facts=facts,
            servers=self.database,
            config=self.config,
            now=int(sources.wall()),
            level=zone.level,
            member=zone.membership,
            is_time_sure=sources.is_sure,
            clock_offsets=sources.offsets,
            fresh=fresh or partial(sources.token, 32),
        )
