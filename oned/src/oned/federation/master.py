"""Answers the requests of the other zones in a federation.

A zone that is not the master of a request's epoch replies with its own epoch. A *pull* asks for the
log records after a slave's *federation cursor*, and with a *scan* position also for pages of a
snapshot. With a survey, a master that was restored from a backup asks for a slave's rows.
"""

from dataclasses import replace
from functools import cached_property, partial
from typing import Never, assert_never

from msgspec import Struct

from oned.base.errors import NotLeader, ProposalError, TemplateError
from oned.federation import joins
from oned.federation.peers import Peers
from oned.federation.recovery import Surveyor
from oned.model import activation
from oned.model.access.callers import SERVER, Caller
from oned.model.calls.call import Call
from oned.model.calls.failures import (
    Code,
    Failure,
    action_error,
    from_proposal,
    internal_error,
    transient,
)
from oned.model.calls.registry import Method, Registry
from oned.model.calls.values import Fault, Warned
from oned.model.federation import log, membership
from oned.model.federation.membership import MEMBERS, Epoch, Role
from oned.model.federation.messages import (
    Adopt,
    Cleanup,
    Deny,
    Done,
    Failed,
    Forward,
    Leave,
    LinkError,
    OtherEpoch,
    Probe,
    Pull,
    Recall,
    Reply,
    Request,
    Survey,
)
from oned.model.federation.scopes import Deleted
from oned.resources.accounts import directory_users, provider_users
from oned.resources.accounts.receipts import Once
from oned.resources.apps import jobs
from oned.resources.catalogue import all_methods
from oned.resources.federation import (
    adoption,
    cleanups,
    denials,
    promotion,
    roles,
    secrets,
    serving,
    shared,
    status,
    upkeep,
)
from oned.resources.markets import monitoring
from oned.transactions.fair_scheduling import Work

WAIT_SECONDS = 3.0
"""How long a pull waits for a record."""

HOLD_SECONDS = 1.0
"""How long shared writes wait after a pull that asks for the master's role, so it can catch up."""

_INTERNAL = {
    method.name: method
    for method in (
        directory_users.SYNCHRONIZE,
        provider_users.SYNCHRONIZE,
        jobs.REPORT,
        monitoring.REPORT,
    )
}
"""The methods that a slave's server calls for itself."""


class Heard(Struct, frozen=True):
    """A slave's last pull: its time, and the sequence number of the slave's last record."""

    at: float
    sequence: int


class Master:
    """Handles the requests of other zones on one server, whatever this zone's role is.

    Attributes:
        slaves: the last pull of each slave, by zone ID.
        held_until: shared writes wait until then, on the monotonic clock.
    """

    def __init__(self, peers: Peers) -> None:
        self._peers = peers
        self._changes = peers.changes
        self._services = peers.services
        self.slaves: dict[int, Heard] = {}
        self.held_until = 0.0
        self.surveyor = Surveyor(peers)

    @cached_property
    def _registry(self) -> Registry:
        """The registry of all API methods."""
        return all_methods()

    async def handle(self, zone_id: int, request: Request) -> Reply:
        """Run a request of the authenticated zone ``zone_id``, and return the reply.

        Expected errors are returned as ``Failed``.

        Raises:
            LinkError: this server does not lead, and has done nothing.
        """
        turns = self._services.turns
        uid = request.caller.uid if isinstance(request, Forward) else SERVER.uid
        try:
            return await turns.run(Work(turns.account(uid)), self._answer(zone_id, request))
        except NotLeader:
            raise LinkError("the server does not lead its zone", may_have_run=False) from None
        except ProposalError as error:
            failure = from_proposal(error)
        except (TemplateError, Fault) as error:
            failure = internal_error(str(error))
        except Failure as error:
            failure = error
        return Failed(
            epoch=request.epoch,
            code=failure.code,
            text=failure.text,
            object_id=failure.object_id,
            kind=failure.kind.value,
            attribute=failure.attribute,
            reason=failure.reason,
            reason_code=failure.reason_code,
        )

    async def _answer(self, zone_id: int, request: Request) -> Reply:
        """Adopt a request's newer epoch, keys and expulsions, then run it and return the reply.

        A probe, or a request for which this zone is not the master, gets ``OtherEpoch``. But a
        slave answers the survey of its recovering master. Errors are raised.
        """
        database = self._services.database
        if not database.leads():
            raise NotLeader("this server does not lead")
        # A deposed leader would not know the cursor of a slave that its successor has served.
        await database.read_barrier()
        self._epoch_for(zone_id)
        if isinstance(request, Probe):
            await self._peers.hear_keys(zone_id, request.successions)
        expelled = request.expelled if isinstance(request, Probe | Survey) else ()
        await self._peers.observe(request.epoch, expelled)
        await self._peers.follow_protection(request)
        if self._services.membership.recovery and isinstance(
            request, Pull | Forward | Recall | Cleanup | Adopt
        ):
            raise shared.recovering(self._services.zone_id)
        await self._take_note(zone_id, request)
        epoch = self._epoch_for(zone_id)
        if isinstance(request, Survey) and epoch.master.zone_id == zone_id:
            return self._changes.read(serving.surveyed, request)
        if isinstance(request, Probe | Survey) or not self._is_master(request):
            own = self._services.membership
            informed = self._peers.awareness.informed_of(zone_id)
            return OtherEpoch(
                epoch=epoch,
                expelled=own.expelled,
                successions=own.successions,
                informed=informed,
                master_at=self._peers.addresses_of(epoch.master),
            )
        match request:
            case Pull():
                return await self._pull(request)
            case Forward() | Recall():
                return await self._run(zone_id, request)
            case Adopt():
                return await joins.decided(self._changes, adoption.adopt, zone_id, request)
            case Cleanup(object_type=kind, oid=oid):
                await self._changes.decide(cleanups.carry_out, zone_id, Deleted(kind, oid))
            case Deny():
                await self._changes.decide(denials.carry_out, request.denials)
                return Done(epoch=epoch, head=status.sequence(database.reader))
            case Leave():
                await self._changes.decide(roles.expel, zone_id)
            case _:
                assert_never(request)
        return Done(epoch=epoch)

    async def _take_note(self, zone_id: int, request: Request) -> None:
        """Apply those effects of a request that precede the reply, and may change our role.

        A pull may transfer the master's role or wait for records. A probe updates its sender's
        addresses. If our own master says that it has left, this zone promotes itself.
        """
        if isinstance(request, Pull) and self._is_master(request):
            await self._prepare(zone_id, request)
        elif isinstance(request, Probe) and request.addresses:
            self._peers.heard_from(zone_id, roles.joined_addresses(request.addresses).split())
            if self._is_master(request):
                await self._changes.decide(roles.note_addresses, zone_id, request.addresses)
        elif isinstance(request, Leave) and self._epoch_for(zone_id).master.zone_id == zone_id:
            # It left before it heard of the handover. This zone takes its role back.
            await self._changes.decide(promotion.promote, force=True)

    def _epoch_for(self, zone_id: int) -> Epoch:
        """Return our epoch. Raise ``Failure`` if we are inactive, or ``zone_id`` is no member."""
        services = self._services
        if services.phase is not activation.Phase.ACTIVE:
            raise action_error(f"zone {services.zone_id} is not active")
        epoch = services.membership.epoch
        if epoch is None or all(zone.zone_id != zone_id for zone in self._peers.others()):
            raise action_error(
                f"zone {zone_id} is not in a federation with zone {services.zone_id}"
            )
        return epoch

    def _is_master(self, request: Request) -> bool:
        """Return True if this zone is the master, in the epoch that the request names."""
        own = self._services.membership
        return own.role is Role.MASTER and own.epoch == request.epoch

    async def _prepare(self, zone_id: int, asked: Pull) -> None:
        """Record a pulling slave's position and level, and skip the account IDs that it uses.

        If the slave asks for the master's role, transfer it once the slave has caught up, and hold
        shared writes briefly. Otherwise a long poll waits up to ``WAIT_SECONDS`` for a new record.

        Raises ``Failure`` if the slave is too old to read the shared rows.
        """
        if asked.level < membership.FLOOR:
            raise action_error(
                f"the federation has level {membership.FLOOR}: upgrade zone {zone_id}"
            )
        services = self._services
        now = services.sources.now()
        self.slaves[zone_id] = Heard(now, asked.cursor.sequence if asked.cursor else -1)
        member = MEMBERS.get(services.database.reader, zone_id)
        if member and member.level != asked.level:
            await self._changes.decide(upkeep.keep_up, zone_id, asked.level)
        if asked.owners:
            await self._changes.decide(promotion.skip_ids, asked.owners)
        if asked.wants_role and asked.scan is None:
            await self._changes.decide(promotion.hand_over, asked.epoch, zone_id, asked.cursor)
            self.held_until = services.sources.now() + HOLD_SECONDS
        elif asked.may_wait and asked.scan is None:

            def has_news() -> bool:
                """Return True if the log differs from the slave's cursor, or our role has ended."""
                is_current = services.database.leads() and self._is_master(asked)
                return not is_current or log.head(services.database.reader) != asked.cursor

            await self._peers.wait_until(has_news, WAIT_SECONDS)
            if not services.database.leads():
                raise NotLeader("leadership was lost while the pull waited")

    async def _pull(self, asked: Pull) -> Reply:
        """Return the records and snapshot pages for a pull, or ``UnknownCursor``."""
        if asked.scan is None:
            return self._changes.read(serving.batch, asked)
        replies: list[Reply] = []

        def snapshot(call: Call) -> None:
            """Append the reply with the snapshot's pages to ``replies``, if still the master.

            It runs as a transaction, because that waits until no shared change is in flight.
            """
            if not self._is_master(asked):
                raise transient("the master's role has moved", Code.ACTION)
            replies.append(serving.batch(call, asked))

        await self._changes.decide(snapshot)
        return replies[-1]

    async def _run(self, zone_id: int, request: Forward | Recall) -> Done:
        """Run an API call that a slave has forwarded, and return its response and log position."""
        if isinstance(request, Recall):
            return self._recall(request)
        services = self._services
        method = self._method(request.method)
        services.check_level(method)
        arguments = method.bind(request.arguments)
        once = Once(request.key, method.name, arguments, request.session) if request.key else None
        if method.prepare:
            method = replace(method, handler=partial(method.handler, prepared=request.prepared))
        reseal = self._changes.read(secrets.resealing, request.secrets)
        for position, parameter in enumerate(method.parameters):
            if parameter.is_template:
                arguments[position] = reseal(arguments[position])

        def authenticate() -> Caller:
            """Return the caller with its current groups, or ``SERVER`` for an internal method.

            Raises ``Failure`` if the user no longer has access.
            """
            if request.method in _INTERNAL:
                return SERVER
            return serving.caller_now(services.database.reader, request.caller, zone_id)

        if request.is_inquiry:
            method, arguments = Method.internal("inquire", _no_receipt), []
        call = method, arguments, authenticate(), authenticate
        changes = self._changes
        response = await (
            changes.keyed.carry_out(*call, once) if once else changes.carry_out(*call)
        )
        return self._done(request, response)

    def _recall(self, request: Recall) -> Done:
        """Return the first answer to a call that has ended its session, or raise ``Failure``."""
        method = self._method(request.method)
        once = Once(request.key, method.name, method.bind(request.arguments), request.session)
        response = self._changes.keyed.after_logout(once, request.uid)
        return self._done(request, _no_receipt() if response is None else response)

    def _done(self, request: Request, response: bytes) -> Done:
        """Build the reply with a call's response, and the position of the log that has it."""
        return Done(
            epoch=request.epoch,
            head=status.sequence(self._services.database.reader),
            response=bytes(memoryview(response)),
            warnings=tuple(response.warnings) if isinstance(response, Warned) else (),
        )

    def _method(self, name: str) -> Method:
        """Return the method ``name``, or raise ``Failure`` if slaves may not forward it."""
        method = _INTERNAL.get(name) or self._registry.get(name)
        if not method.at_master:
            raise action_error(f"{name} runs in the caller's own zone")
        return method


def _no_receipt(_call: Call | None = None) -> Never:
    """Fail an inquiry. A receipt would have ended it before this handler."""
    raise Failure(Code.NO_EXISTS, "The call has no receipt")
