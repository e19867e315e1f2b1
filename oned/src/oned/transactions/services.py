"""The state that all transactions of a server share."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Generic, TypeVar

from oned.clock_and_rng import Sources
from oned.config import Config
from oned.model import activation, standby, zones
from oned.model.access import rules
from oned.model.access.callers import Caller
from oned.model.access.rules import Rules
from oned.model.calls.call import Call, Facts
from oned.model.calls.failures import level_too_low
from oned.model.calls.registry import Method
from oned.model.calls.values import Answer
from oned.model.federation import membership
from oned.model.federation.membership import Membership
from oned.model.observed import Observed
from oned.model.tables import attributes, levels
from oned.model.tables.entry import Reader
from oned.transactions.database import ReplicatedDatabase
from oned.transactions.fair_scheduling import Turns
from oned.transactions.streams import NoStreams, Streams
from oned.transactions.vault import Vault

T = TypeVar("T")


class Followed(Generic[T]):
    """A cached value that is read again when its table changes."""

    def __init__(
        self, database: ReplicatedDatabase, table: str, read: Callable[[Reader], T]
    ) -> None:
        self._database = database
        self._table = table
        self._read = read
        self._found: tuple[int, T] | None = None

    @property
    def value(self) -> T:
        version = self._database.table_version(self._table)
        if self._found is None or self._found[0] != version:
            self._found = version, self._read(self._database.reader)
        return self._found[1]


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
        self.database = database
        self.config = config
        self.count_rejection = count_rejection
        self.encode = encode
        self.observed = Observed()
        self.streams: Streams = NoStreams()
        self.turns = Turns(sources.now)
        self.vault = Vault(keys)
        self.sources = sources
        self._membership = Followed(database, attributes.TABLE, membership.read)
        self._follow_zone(zones.LOCAL_ZONE)
        self._level = Followed(database, attributes.TABLE, levels.of)
        self._phase = Followed(database, attributes.TABLE, activation.phase)
        self._read_only = Followed(database, attributes.TABLE, standby.is_read_only)

    def _follow_zone(self, zone_id: int) -> None:
        self._followed_zone = zone_id
        self._rules = Followed(
            self.database, rules.TABLE, lambda tables: Rules.read(tables, zone_id=zone_id)
        )
        self._disabled = Followed(
            self.database, zones.KIND.table, lambda tables: zones.is_disabled(tables, zone_id)
        )

    @property
    def membership(self) -> Membership:
        """The zone's ID, and its role in a federation."""
        return self._membership.value

    @property
    def zone_id(self) -> int:
        """The zone's ID, which changes when it joins a federation."""
        return self._membership.value.zone_id

    @property
    def rules(self) -> Rules:
        """The access rules at the applied index."""
        if self.zone_id != self._followed_zone:
            self._follow_zone(self.zone_id)
        return self._rules.value

    @property
    def zone_disabled(self) -> bool:
        """Whether this zone refuses changes."""
        if self.zone_id != self._followed_zone:
            self._follow_zone(self.zone_id)
        return self._disabled.value

    @property
    def level(self) -> int:
        return self._level.value

    @property
    def phase(self) -> activation.Phase:
        """ACTIVE, unless the zone was imported or copied, and may not contact its hosts yet."""
        return self._phase.value

    @property
    def is_read_only(self) -> bool:
        """Whether the zone is a standby, or has handed over to one."""
        return self.phase is activation.Phase.INACTIVE and self._read_only.value

    def check_level(self, method: Method) -> None:
        """Refuse a call that not all servers of the zone could carry out yet.

        Raises:
            Failure: its text names the servers to upgrade.
        """
        if method.level > levels.FIRST and method.level > self.level:
            raise level_too_low(method.name, self.database.lagging(method.level))

    def now(self) -> int:
        """The zone's time, in seconds since the epoch."""
        return int(self.sources.wall())

    def call(self, method: str, caller: Caller, facts: Facts) -> Call:
        """Create a call with the current time and a new random token."""
        return Call(
            method=method,
            caller=caller,
            facts=facts,
            servers=self.database,
            config=self.config,
            now=self.now(),
            level=self.level,
            member=self.membership,
            is_time_sure=self.sources.is_sure,
            fresh=self.sources.token(32),
        )
