"""The context of a decision: the caller, the data it may read, and the resulting change.

Decisions use no I/O or clock, so they are deterministic. They can be repeated after a conflict, and
tested without a server.
"""

from collections.abc import Callable, Collection, Hashable, Mapping, Sequence
from decimal import Decimal
from typing import TYPE_CHECKING, Any, Protocol, cast

from msgspec import Struct, structs

from oned.agent.protocol import Query, Result
from oned.base.clock_offsets import NO_OFFSETS, ClockOffsets
from oned.config import Config
from oned.fitness.overview import Overview
from oned.model.access.callers import ONEADMIN, Caller
from oned.model.access.permissions import Permissions, Right
from oned.model.access.rules import Rules
from oned.model.calls import access
from oned.model.calls.access import AccessCheck, needs
from oned.model.calls.effects import Effect
from oned.model.calls.failures import internal_error, level_too_low, not_found
from oned.model.calls.slices import Steps, at_once
from oned.model.federation import membership
from oned.model.federation.membership import Membership
from oned.model.observed import Observed
from oned.model.pools.encryption import AttributeCipher
from oned.model.pools.objects import PoolObject
from oned.model.tables import counters, levels
from oned.model.tables.entry import Reader, Statement
from oned.model.tables.orders import Target
from oned.raft.types import Configuration, Follower, RaftStatus, ServerId
from oned.template import Template, warnings

if TYPE_CHECKING:
    from oned.model.accounts.passwords import HashInput
    from oned.model.calls.registry import Method


type Charge = tuple[int, int, Mapping[tuple[str, str, str], Decimal | int]]
"""A user, a group, and the usage that is added to their quotas."""

_REMOVALS = (".delete", "one.vm.recover")
"""The methods that may be given an object which was imported read-only."""


class AuditEvent(Struct, frozen=True):
    """The caller, method, arguments and error that a change's audit record reports.

    Without a ``method``, the record has the call's own method and arguments.
    """

    caller: Caller
    method: Method | None = None
    arguments: Sequence[Any] = ()
    error: str = ""

    def failed(self, error: str) -> AuditEvent:
        """Return the same event with this ``error``."""
        return structs.replace(self, error=error)


def _unrecorded(_credentials: Hashable = None) -> None:
    """Do nothing. This is the default for ``Call.reveal``, which audits the read of a secret."""


class Servers(Protocol):
    """This server's view of the zone's members."""

    def status(self) -> RaftStatus: ...

    def configuration(self) -> Configuration:
        """Return the latest Raft member set in the log, committed or not."""
        ...

    def successor(self) -> ServerId | None:
        """Return the best server to take over leadership; None if none can, or on a non-leader."""
        ...

    def follower(self, server_id: ServerId) -> Follower | None:
        """Return a follower's progress; None if it is unknown or this server does not lead."""
        ...

    def lagging(self, level: int) -> tuple[str, ...]:
        """Name the servers that do not support a zone level."""
        ...

    def overview(self) -> Overview:
        """Return this server's view of each member's fitness to lead."""
        ...

    def troubles(self) -> list[str]:
        """Describe problems of this server or its peers, as phrases to follow the server's name."""
        ...


class Facts(Reader, Protocol):
    """The data that a call may read. A write never sees a row with a pending change."""

    @property
    def rules(self) -> Rules:
        """The access rules."""
        ...

    @property
    def cipher(self) -> AttributeCipher | None:
        """The cipher of encrypted attributes; None while this server has no key."""
        ...

    @property
    def observed(self) -> Observed:
        """The leader's unreplicated monitoring data.

        It may be shown, but no change may depend on it.
        """
        ...

    def ask(self, target: Target, query: Query) -> Result:
        """Return a host's reply to a query. Only calls that write may contact hosts.

        The outcome is ``failed`` if the host cannot be reached.

        In a write, the first request aborts the decision with an exception. The server fetches the
        reply, and repeats the decision.
        """
        ...

    def last_id(self, table: str) -> int | None:
        """Return the last id that this leader allocated for a table, if any."""
        ...


class LongWork(Protocol):
    """Keeps the results of ``Call.sliced`` while a decision is repeated."""

    def result[V](
        self, call: Call, key: Hashable, work: Callable[[Call], Steps[V]], *, is_exclusive: bool
    ) -> V:
        """Return the result of the generator ``work``, which is cached under ``key``.

        Start the work if there is no result yet. If it needs a pause, raise ``Unfinished``: the
        server then completes the work and repeats the decision. With ``is_exclusive``, other calls
        with exclusive work wait until this call has ended.
        """

    def slow_hashes(self, inputs: Sequence[HashInput]) -> list[str]:
        """Return the cached hashes of ``inputs``, or raise ``Unfinished`` to have them computed."""


class Call:
    """An authenticated call.

    Args:
        method: its name.
        caller: the authenticated user.
        facts: the zone's tables and keys.
        servers: its servers.
        config: oned.conf.
        now: seconds since the epoch.
        fresh: 64 random hexadecimal digits, for one secret; or a function that makes them.
        level: the zone's level, if the caller has it cached.
        member: the zone's ID and role in a federation, if the caller has them cached.
        is_time_sure: returns whether ``now`` is reliable enough for irreversible actions.
        clock_offsets: how other times differ from ``now``, after the clocks have moved.

    Attributes:
        author: the authenticated user, also while ``caller`` is an owner whom they act for.
        changes: the statements of its change.
        configuration: the member set after it, if it changes.
        ids: the last id that it allocated, by table.
        effect: a side effect to run after the change.
        long_work: set by a server that can pause; otherwise ``sliced`` runs without pauses.
        replicates: its change copies shared rows, or changes the zone's role. The federation's log
            gets no record of it.
        warnings: for the caller, if the call succeeds.
        charges: set by a dry run, to collect what the call adds to quotas, even if they refuse it.
        drafted: the objects that its change creates or edits, for a dry run to show.
        audit_event: set by a decision that acts for someone other than its caller.
        reveal: call it when a read shows a secret, so that the audit trail records the read.
            Pass a user's credentials, if it shows those: repeated reads then share a record.
    """

    __slots__ = (
        *("caller", "changes", "config", "configuration", "_fresh", "ids", "method", "now"),
        *("_level", "_views", "author", "effect", "long_work", "reader", "servers", "warnings"),
        *(
            "_membership",
            "charges",
            "drafted",
            "is_time_sure",
            "clock_offsets",
            "replicates",
            "audit_event",
            "reveal",
        ),
    )

    def __init__(
        self,
        *,
        method: str,
        caller: Caller,
        facts: Facts,
        servers: Servers,
        config: Config,
        now: int,
        fresh: str | Callable[[], str] = "",
        level: int | None = None,
        member: Membership | None = None,
        is_time_sure: Callable[[], bool] = lambda: True,
        clock_offsets: Callable[[], ClockOffsets] = lambda: NO_OFFSETS,
    ) -> None:
        """Create the context for one decision of ``method``, with no change yet.

        ``facts`` reads the database, and ``fresh`` supplies random hexadecimal digits. ``level``
        and ``member``, the zone's role in a federation, are read on demand if they are None.
        """
        self.is_time_sure = is_time_sure
        self.clock_offsets = clock_offsets
        self._level = level
        self._membership = member
        self.replicates = False
        self.audit_event: AuditEvent | None = None
        self.reveal: Callable[..., None] = _unrecorded
        self.method = method
        self.caller = self.author = caller
        self.reader = facts
        self.servers = servers
        self.config = config
        self.now = now
        self._fresh = fresh
        self.changes: tuple[Statement, ...] = ()
        self.configuration: Configuration | None = None
        self.ids: dict[str, int] = {}
        self.effect: Effect | None = None
        self.long_work: LongWork | None = None
        self.warnings: Sequence[str] = ()
        self.charges: list[Charge] | None = None
        self.drafted: Collection[PoolObject] = ()
        self._views: dict[tuple[type[PoolObject], int], PoolObject | None] = {}

    @property
    def fresh(self) -> str:
        """64 random hexadecimal digits, from which a handler can make one secret, such as a token.

        The server supplies them, because handlers must be deterministic.
        """
        if not isinstance(self._fresh, str):
            self._fresh = self._fresh()
        return self._fresh

    @fresh.setter
    def fresh(self, digits: str) -> None:
        """Set the random hexadecimal digits that a handler uses to make a secret, such as a
        token.
        """
        self._fresh = digits

    def again(self) -> Call:
        """Return a new call with the same context, but no changes, warnings or cached objects."""
        copy = Call(
            method=self.method,
            caller=self.caller,
            facts=self.reader,
            servers=self.servers,
            config=self.config,
            now=self.now,
            fresh=self._fresh,
            level=self._level,
            member=self._membership,
            is_time_sure=self.is_time_sure,
            clock_offsets=self.clock_offsets,
        )
        copy.long_work = self.long_work
        copy.charges = self.charges
        copy.reveal = self.reveal
        return copy

    def sliced[V](
        self, key: Hashable, work: Callable[[Call], Steps[V]], *, is_exclusive: bool = False
    ) -> V:
        """Run a long computation, written as a generator, and return its result.

        If it needs pauses, ``Unfinished`` ends this decision. The server completes the work, and
        repeats the decision, which then gets the result: see ``slices``.

        The work must read through the call that it is given. The tables may change during its
        pauses and after it, and the decision is not repeated for that.

        Args:
            key: identifies the work, and its input, when the decision is repeated.
            work: creates the generator.
            is_exclusive: no other call with such work is decided until this one has ended.
        """
        if self.long_work is None:
            return at_once(work(self))
        return self.long_work.result(self, key, work, is_exclusive=is_exclusive)

    def slow_hashes(self, inputs: Sequence[HashInput]) -> list[str]:
        """Return the slow password hash of each input. Do not call this within ``sliced`` work.

        On a server, ``Unfinished`` ends this decision, which is repeated once a thread has them.
        """
        if self.long_work is None:
            return [hash_input.compute() for hash_input in inputs]
        return self.long_work.slow_hashes(inputs)

    def warn(self, *texts: str) -> None:
        """Add warnings to the reply, about input that is accepted but not applied as written."""
        if texts:
            self.warnings = warnings.joined(self.warnings, texts)

    def warn_of(self, template: Template) -> None:
        """Add the warnings that are stored in an object's template to the reply."""
        if text := template.get(warnings.ATTRIBUTE):
            self.warn(*text.splitlines())

    def has(self, level: int) -> bool:
        """Whether the zone has reached a level, so that its formats may be written."""
        if level <= levels.FLOOR:
            return True
        if self._level is None:
            self._level = levels.of(self.reader)
        return level <= self._level

    def require(self, level: int, feature: str) -> None:
        """Refuse ``feature`` until the zone has reached a level.

        Raises:
            Failure: ACTION, naming the servers to upgrade.
        """
        if not self.has(level):
            raise level_too_low(feature, self.servers.lagging(level))

    @property
    def rules(self) -> Rules:
        """The access rules of the zone that the client has called, whichever zone runs the call."""
        rules = self.reader.rules
        forwarder = self.caller.zone_id
        return rules if forwarder < 0 else rules.in_zone(forwarder)

    @property
    def membership(self) -> Membership:
        """The zone's ID, and its role in a federation."""
        if self._membership is None:
            self._membership = membership.read(self.reader)
        return self._membership

    @property
    def zone_id(self) -> int:
        return self.membership.zone_id

    def load[T: PoolObject](self, model: type[T], oid: int) -> T:
        """Load an object by its ID, as a new instance. No right is checked.

        Raises:
            Failure: NO_EXISTS.
        """
        loaded = model.load(self.reader, oid) if oid >= 0 else None
        if loaded is None:
            raise not_found(model.KIND.word, oid)
        return loaded

    def view[T: PoolObject](self, model: type[T], oid: int) -> T:
        """Return an object from the call's cache, loading it if necessary. Do not modify it.

        Raises:
            Failure: NO_EXISTS.
        """
        if (cached := self.peek(model, oid)) is None:
            raise not_found(model.KIND.word, oid)
        return cached

    def peek[T: PoolObject](self, model: type[T], oid: int) -> T | None:
        """Return an object from the call's cache, loading it if necessary; None if it is missing.

        All readers in this call share the object, so do not modify it.
        """
        if (model, oid) not in self._views:
            self._views[model, oid] = model.load(self.reader, oid) if oid >= 0 else None
        return cast("T | None", self._views[model, oid])

    def assume(self, drafted: PoolObject) -> None:
        """Put an unsaved object into the call's cache, so that ``view`` and ``peek`` return it."""
        self._views[type(drafted), drafted.oid] = drafted

    def load_authorized[T: PoolObject](
        self, model: type[T], oid: int, right: Right, *, lock: bool = True
    ) -> T:
        """Load an object, and check that the caller has ``right`` on it.

        ``lock=False`` ignores the object's lock, and a read-only mark left by an import.

        Raises:
            Failure: NO_EXISTS or AUTHORIZATION. A negative id is checked against the whole type
                before it is reported as missing.
        """
        if oid < 0:
            self.authorize(AccessCheck(right, model.KIND.type))
        loaded = self.load(model, oid)
        self.authorize(needs(right, loaded, model.KIND, lock=lock))
        return loaded

    def authorize(self, *wanted: AccessCheck) -> None:
        """Require all rights in ``wanted``.

        Raises:
            Failure: AUTHORIZATION, naming each right that is missing.
        """
        rules = self.rules
        is_removal = self.method.endswith(_REMOVALS)
        missing = [
            check
            for check in wanted
            if access.refusal(self.caller, check, rules, is_removal=is_removal)
        ]
        if missing:
            raise access.denied(self.caller, missing, rules, is_removal=is_removal)

    def may(self, check: AccessCheck) -> bool:
        """Whether the caller has a right."""
        return not access.refusal(self.caller, check, self.rules)

    def new_id(self, table: str) -> int:
        """Allocate a table's next ID in ``self.ids``, and return it.

        This does not store the raised counter. Handlers should use ``Draft.new_id``, which does.

        Raises:
            Failure: no ID is left.
        """
        last = self.ids.get(table, self.reader.last_id(table))
        if last is None:
            last = counters.last_oid(self.reader, table)
        if last >= counters.OID_MAX:
            raise internal_error("No id is left for a new object")
        self.ids[table] = oid = last + 1
        return oid

    def own[T: PoolObject](self, new: T) -> T:
        """Give ``new`` the caller's user, group and umask permissions, and return it."""
        caller = self.caller
        new.uid = caller.uid
        new.gid = caller.gid
        new.uname = caller.uname
        new.gname = caller.gname
        new.permissions = Permissions.from_umask(
            caller.umask,
            privileged=ONEADMIN in (caller.uid, caller.gid),
            other_enabled=self.config.enable_other_permissions,
        )
        return new

    def change(self, *statements: Statement) -> None:
        """Set ``changes`` to the statements that a ``Draft`` has rendered.

        A call does this once.
        """
        assert not self.changes, f"{self.method} makes a second change"
        self.changes = statements
