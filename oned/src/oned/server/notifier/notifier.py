"""Watches the list of standing problems on every server, and sends the messages that are due.

The leader sends. If there is none, the first of the servers that hear each other does. A zone that
is not active, such as a restored copy or a standby, sends nothing.
"""

import asyncio
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import cast
from urllib.parse import urlsplit

import msgspec
import structlog

from oned.agent.backoff import Backoff
from oned.agent.protocol import Query, Result
from oned.base.background import Supervisor, until_tick
from oned.base.errors import ProposalError, StorageError
from oned.fitness import problem_list, problems
from oned.fitness.impairments import Finding
from oned.fitness.overview import Overview, State
from oned.fitness.probe import Probe
from oned.fitness.reports import INTERVAL_SECONDS
from oned.model import activation
from oned.model.calls.failures import Failure
from oned.model.common import sealing
from oned.model.tables import attributes
from oned.model.tables.entry import Reader
from oned.model.tables.orders import Target
from oned.model.zones import Zone
from oned.node import Node
from oned.raft.types import Reign
from oned.resources.notifications import incidents, ledgers, messages, methods, receivers, recording
from oned.resources.notifications.ledgers import Delivery, Ledger, News
from oned.resources.notifications.messages import Message, Origin
from oned.resources.notifications.receivers import Receiver
from oned.resources.notifications.watch import Watch
from oned.server.notifier import sending
from oned.server.notifier.deliveries import Deliveries
from oned.transactions.changes import Changes
from oned.transactions.problem_index import ProblemIndex
from oned.transactions.services import Followed

HEARTBEAT_SECONDS = 60.0
RETRY_SECONDS = (10.0, 300.0)
"""The first and the longest pause after a failure."""
FAILURES_LISTED = 2
CLOSE_SECONDS = 3.0

_log = structlog.get_logger()


class Shared(msgspec.Struct, frozen=True):
    """What a server tells its peers.

    Attributes:
        can_send: it votes, and can decrypt the receivers' URLs.
        is_stopping: it has begun an orderly stop.
        sending: the IDs of the receivers whose answer it awaits, perhaps as a former leader.
    """

    has_leader: bool = False
    can_send: bool = False
    is_stopping: bool = False
    deliveries: tuple[Delivery, ...] = ()
    sending: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class _Stored:
    """What the database has for notifications. ``ledgers`` is by the receiver's ID."""

    receivers: tuple[Receiver, ...] = ()
    ledgers: Mapping[str, Ledger] = field(default_factory=dict)
    keys: sealing.KeyRows | None = None
    has_incidents: bool = False
    is_active: bool = False

    @classmethod
    def read(cls, reader: Reader) -> _Stored:
        if not (found := receivers.ROWS.values(reader)):
            return cls()
        return cls(
            tuple(found),
            {each.id: ledgers.ROWS.get(reader, each.name) or Ledger() for each in found},
            sealing.KeyRows.read(reader),
            has_incidents=bool(incidents.ROWS.keys(reader)),
            is_active=activation.phase(reader) is activation.Phase.ACTIVE,
        )


@dataclass(slots=True)
class _Attempts:
    """This server's attempts to reach one receiver. ``error`` is None while it has no verdict."""

    next_at: float = 0.0
    failures: int = 0
    error: str | None = None
    pauses: Iterator[float] = field(default_factory=lambda: iter(Backoff(*RETRY_SECONDS)))


class Notifier(Probe[Shared]):
    """Sends notifications, answers ``methods.TEST_QUERY``, and reports receivers that fail."""

    name = "notifications"
    shares = Shared
    is_prompt = True

    def __init__(self, node: Node, changes: Changes, index: ProblemIndex, var: Path) -> None:
        self._node = node
        self._changes = changes
        self._index = index
        self._name = node.settings.name
        self._now = node.sources.now
        self._rows = Followed(node, attributes.TABLE, _Stored.read)
        self._stored = _Stored()
        self._origin = Origin("", "", self._name)
        self._watch = Watch(self._now())
        self._deliveries = Deliveries(var / "deliveries.json")
        self._attempts: dict[str, _Attempts] = {}
        self._peers: Mapping[str, Shared] = {}
        self._has_leader = self._is_stopping = False
        self._noted: Reign | None = None
        self._tasks = Supervisor()
        self._ask_others = changes.ask
        changes.ask = self._ask

    def facts(self) -> Shared | None:
        if not self._stored.receivers:
            return None
        return Shared(
            has_leader=self._has_leader,
            can_send=self._can_send(),
            is_stopping=self._is_stopping,
            deliveries=self._deliveries.all,
            sending=tuple(each.id for each in self._stored.receivers if each.id in self._tasks),
        )

    def hear(self, peer: str, facts: Shared) -> None:
        self._deliveries.add(facts.deliveries)
        self._watch.hear(peer, self._now(), is_stopping=facts.is_stopping)

    def judge(self, peers: Mapping[str, Shared]) -> Iterator[Finding]:
        """Yield one finding for all receivers that fail."""
        self._peers = peers
        stored = self._stored
        failing = [
            f"The receiver {each.name} gets no {'heartbeat' if each.is_heartbeat else 'messages'}:"
            f" {error}"
            for each in stored.receivers
            if (error := stored.ledgers[each.id].error)
        ]
        if failing and stored.is_active:
            yield problems.RECEIVER.found(". ".join(failing))

    def report(self) -> dict[str, str]:
        """Return the section of ``/status``: each receiver's source, by its name.

        One that cannot be decrypted gets another source, so that the operator sets it again.
        """
        self._refresh()
        return {
            each.name: each.source and (each.source if self._open(each) else "unreadable")
            for each in self._stored.receivers
        }

    async def run(self) -> None:
        """Decide once a second, until cancelled. Whatever may take time is a task of its own."""
        while True:
            self._step()
            await asyncio.sleep(until_tick(INTERVAL_SECONDS))

    def announce_stop(self) -> None:
        """Tell the peers that this server's absence is planned, unless an error stops it."""
        self._is_stopping = not self._node.failed.done()
        if self._stored.receivers:
            self.share_now()

    async def close(self) -> None:
        """Give what is being sent a moment to arrive, so that no server repeats it."""
        with suppress(TimeoutError):
            async with asyncio.timeout(CLOSE_SECONDS):
                if sends := [*filter(None, map(self._tasks.get, self._stored.ledgers))]:
                    await asyncio.wait(sends)
                if not self._deliveries.is_saved:
                    await self._deliveries.save()
        await self._tasks.stop()

    def _refresh(self) -> None:
        """Read the receivers and ledgers. While the database is unreadable, keep the last ones."""
        if self._node.database in ("ok", "full") and self._node.core.initialised:
            with suppress(StorageError):  # the store has reported it
                self._stored = self._rows.value

    def _step(self) -> None:
        """Observe the zone, record what the log lacks, and start to send what is due."""
        self._refresh()
        node, stored = self._node, self._stored
        if not (stored.receivers and stored.is_active) or node.is_removed:
            self._noted = node.reign
            return
        zone = node.overview()
        leads = node.leads()
        leader = problem_list.leader_of(zone)
        self._has_leader = leads or (leader is not None and leader.name != self._name)
        objects = {
            name: [(each.noun, each.oid) for each in affected if not each.is_expected]
            for name, affected in self._index.affected.items()
            if problems.ALL[name].severity
        }
        self._watch.observe(self._now(), zone, objects, leads=leads)
        self._deliveries.drop_recorded(stored.ledgers)
        if not self._deliveries.is_saved and "save" not in self._tasks:
            self._tasks.spawn("deliveries", self._deliveries.save(), key="save")
        if self._is_stopping or self._changes.is_held:
            return
        if not (leads or self._is_first_without_leader(zone)):
            self._attempts.clear()
            return
        self._attempts = {it.id: self._attempts.get(it.id, _Attempts()) for it in stored.receivers}
        if leads and "record" not in self._tasks:
            self._tasks.spawn("ledgers", self._record(zone), key="record")
        for receiver in stored.receivers:
            self._consider(receiver, leads=leads)

    def _can_send(self) -> bool:
        core = self._node.core
        is_voter = self._node.settings.solo or core.server_id in core.voters
        can_decrypt = any(map(self._open, self._stored.receivers))
        return is_voter and can_decrypt and not self._is_stopping

    def _is_first_without_leader(self, zone: Overview) -> bool:
        """Return True if no server in contact knows a leader, and none before this one can send."""
        if self._has_leader or any(peer.has_leader for peer in self._peers.values()):
            return False
        able = {name for name, peer in self._peers.items() if peer.can_send}
        heard = [it.name for it in zone.servers if it.state is not State.UNREACHABLE]
        return self._can_send() and all(self._name < name for name in heard if name in able)

    def _open(self, receiver: Receiver) -> str | None:
        """Return a receiver's URL, or None if this server cannot decrypt it."""
        own = self._changes.services.vault.cipher()
        cipher = (self._stored.keys and self._stored.keys.complete(own)) or own
        return cipher.open(receiver.sealed_url) if cipher else None

    def _consider(self, receiver: Receiver, *, leads: bool) -> None:
        """Start to send a receiver's message or heartbeat, if one is due and none is under way."""
        attempts = self._attempts[receiver.id]
        ledger = self._stored.ledgers[receiver.id].after(self._deliveries.of(receiver.id))
        has_gap = bool(ledger.error) and attempts.error != ""
        news = None
        if not receiver.is_heartbeat:
            news = self._watch.plan(receiver.id, ledger, self._node.sources.wall(), leads=leads)
        is_due = news is not None or (leads and (receiver.is_heartbeat or has_gap))
        is_under_way = receiver.id in self._tasks or any(
            receiver.id in peer.sending for peer in self._peers.values()
        )
        if not is_due or is_under_way or self._now() < attempts.next_at:
            return
        message = None
        if not receiver.is_heartbeat:
            news = news or News()
            message = messages.write(news, self._read_origin(), has_leader=leads, has_gap=has_gap)
        work = self._send(receiver, attempts, message, news, leads=leads)
        self._tasks.spawn("notification", work, key=receiver.id, receiver=receiver.name)

    async def _send(
        self,
        receiver: Receiver,
        attempts: _Attempts,
        message: Message | None,
        news: News | None,
        *,
        leads: bool,
    ) -> None:
        """Send a message or a heartbeat, and note the outcome. A deposed leader sends nothing."""
        if leads:
            try:
                await self._node.read_barrier()
            except ProposalError:
                return
            if not self._node.leads():
                return
        url = self._open(receiver)
        error = await sending.send(url, message) if url else "one_key cannot decrypt its URL"
        if error:
            _log.warning("a notification failed", receiver=receiver.name, reason=error)
            attempts.failures += 1
            attempts.next_at = self._now() + next(attempts.pauses)
            if attempts.failures >= FAILURES_LISTED:
                attempts.error = error
            return
        pause = HEARTBEAT_SECONDS if receiver.is_heartbeat else RETRY_SECONDS[0]
        self._attempts[receiver.id] = _Attempts(self._now() + pause, error="")
        if message and news is not None:
            self._note_delivery(receiver, news)
            _log.info("a notification was sent", receiver=receiver.name, title=message.title)

    def _note_delivery(self, receiver: Receiver, news: News) -> None:
        """Keep a delivery until the log has it, and tell the peers at once."""
        ledger = self._stored.ledgers.get(receiver.id, Ledger())
        last = max(ledger.after(self._deliveries.of(receiver.id)).senders.values(), default=0)
        time_ms = max(int(self._node.sources.wall() * 1000), last + 1)
        self._deliveries.add([Delivery(receiver.id, self._name, time_ms, news)])
        self.share_now()
        self._watch.note_sent(receiver.id)

    async def _record(self, zone: Overview) -> None:
        """Store this leader's failover, and what the ledgers lack. The next step tries again."""
        stored, reign = self._stored, self._node.reign
        errors = {
            key: attempts.error
            for key, attempts in self._attempts.items()
            if key in stored.ledgers and attempts.error not in (None, stored.ledgers[key].error)
        }
        with suppress(Failure, ProposalError, StorageError):
            if self._noted != reign:
                if text := self._describe_failover(zone):
                    await self._changes.decide(recording.record_failover, reign.term, text)
                self._noted = reign
            if errors or self._deliveries.all or stored.has_incidents:
                await self._changes.decide(recording.update_ledgers, self._deliveries.all, errors)

    def _describe_failover(self, zone: Overview) -> str:
        """Return the incident's text if this server leads because another failed, and else ""."""
        former_id = self._node.roles.elections.former_leader()
        former = next((server.name for server in zone.servers if server.id == former_id), "")
        is_planned = self._node.core.by_transfer or self._watch.is_excused(former)
        if is_planned or former in ("", self._name):
            return ""
        return f"Failover: {self._name} has taken over from {former}, which had stopped answering"

    def _read_origin(self) -> Origin:
        """Return the zone's name and address, or the last ones if the database is unreadable."""
        with suppress(StorageError, ValueError):
            if zone := Zone.load(self._node.reader, self._changes.services.zone_id):
                self._origin = Origin(zone.name, "", self._name)
                address = urlsplit(zone.template.get("ENDPOINT")).hostname or ""
                self._origin = self._origin._replace(address=address)
        return self._origin

    async def _ask(self, target: Target, query: Query, uid: int) -> Result:
        """Answer ``TEST_QUERY`` by sending a test, and pass other queries on."""
        if query["query"] != methods.TEST_QUERY:
            return await self._ask_others(target, query, uid)
        test = cast("methods.Test", query)
        message = None if test["is_heartbeat"] else messages.write_test(self._read_origin())
        if error := await sending.send(test["url"], message):
            return Result(outcome="failed", message=error)
        for receiver in self._stored.receivers:
            if self._open(receiver) == test["url"] and self._stored.ledgers[receiver.id].error:
                self._attempts[receiver.id] = _Attempts(error="")
        return Result(outcome="done")
