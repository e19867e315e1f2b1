"""Sends the leader's monitoring samples to all servers, and saves them. It runs on every server.

Each batch names the one before it, also across leaders. A server that finds that it has missed some
copies them from a peer's file, one page at a time.
"""

import asyncio
from collections import deque
from contextlib import suppress
from typing import Annotated, Protocol

import msgspec
import structlog

from oned.base.background import Supervisor, until_tick
from oned.base.errors import StorageError
from oned.model.samples import QUEUE_MAX, Sample
from oned.model.tables import zone_history
from oned.storage.sample_file import Position, SampleFile, position, position_before
from oned.transactions.services import Followed, TransactionServices

TICK_SECONDS = 1.0
SAVE_SECONDS = 10.0
MESSAGE_SAMPLES = 5000
CURRENT_SECONDS = 60
"""A sample stays current for two monitoring intervals plus this time."""

_CLOCK_SKEW_SECONDS = 3600

_log = structlog.get_logger()

type _Time = Annotated[float, msgspec.Meta(ge=0, le=2**40)]


class _Batch(msgspec.Struct, tag="batch"):
    """New samples from the leader, with the time of this batch and of the previous one."""

    time: _Time
    previous: _Time
    samples: list[Sample]


class _PageRequest(msgspec.Struct, tag="request"):
    """A request for the saved samples that follow a position."""

    after: Position


class _Page(msgspec.Struct, tag="page"):
    """The answer to a ``_PageRequest``."""

    after: Position
    samples: list[Sample]


type _Message = _Batch | _PageRequest | _Page
_DECODER: msgspec.msgpack.Decoder[_Message] = msgspec.msgpack.Decoder(_Message)


class Channel(Protocol):
    """See ``oned.node.sample_channel``."""

    def peers(self) -> list[str]:
        """Return the names of the servers to which samples can be sent now."""

    def send(self, name: str, data: bytes) -> None:
        """Send a message to the server ``name``, without waiting for its delivery."""


class SampleRelay:
    """Connects ``Samples`` to the peers and the file. Its errors never stop the server."""

    def __init__(self, services: TransactionServices, channel: Channel, file: SampleFile) -> None:
        self._services = services
        self._channel = channel
        self._file = file
        self._samples = services.observed.samples
        self._samples.saved = file.series
        self._samples.last_saved = file.newest
        self._samples.saved_ids = file.ids
        self._interval = services.config.monitoring_interval_host_seconds
        self._history = Followed(services.database, "db_versioning", zone_history.read)
        self._opened_history: str | None = None
        self._unsaved: deque[Sample] = deque(maxlen=QUEUE_MAX)
        self._save_at = 0.0
        self._last_batch = 0.0
        self._last_sender = ""
        self._gap: tuple[float, Position] | None = None
        """The time of the last batch before the missed ones, and how far they have been copied."""
        self._requests: dict[str, Position] = {}
        self._error = ""
        self._stopped = asyncio.Event()
        self._tasks = Supervisor("relaying monitoring samples failed unexpectedly")

    def start(self) -> None:
        """Start the background task that sends and saves samples."""
        self._tasks.keep("monitoring samples", self._run)

    async def close(self) -> None:
        """Save the remaining samples, and close the file."""
        self._stopped.set()
        if self._tasks.count:
            await self._tasks.wait()
            self._tasks.spawn("monitoring samples", self._try_tick())
            await self._tasks.wait()
        self._file.close()

    def received(self, sender: str, data: bytes) -> None:
        """Handle a peer's message: a batch of new samples, a request for missed ones, or a page of
        those.

        Samples are queued for saving and requests for answering; ``tick`` does both. A batch also
        replaces the current samples in memory, and starts a catch-up if earlier batches were
        missed. An unreadable message is only logged.
        """
        try:
            message = _DECODER.decode(data)
        except msgspec.DecodeError as error:
            self._warn(f"unreadable samples from {sender}: {error}")
            return
        match message:
            case _Batch(time, previous, samples) if self._opened_history is not None:
                if previous > self._last_batch and self._gap is None:
                    # Samples are older than their batch.
                    start = position_before(self._last_batch - 2 * self._interval)
                    self._gap = self._last_batch, start
                self._last_batch = time
                self._last_sender = sender
                self._samples.make_current(samples)
                self._unsaved.extend(samples)
            case _PageRequest(after):
                self._requests[sender] = after
            case _Page(after, samples) if self._gap and self._gap[1] == after:
                self._unsaved.extend(samples)
                self._save_at = 0
                is_last = len(samples) < MESSAGE_SAMPLES
                self._gap = None if is_last else (self._gap[0], position(samples[-1]))

    async def tick(self) -> None:
        """Send new samples to the peers, and write queued ones to the file if a save is due.

        It also requests the samples that this server has missed, and answers such requests from
        peers. The file is opened first if this is the first call, or the zone's history ID has
        changed.
        """
        if self._opened_history != (history := self._history.value):
            self._last_batch = 0
            self._gap = None
            try:
                self._last_batch = await asyncio.to_thread(self._file.open, history)
            finally:
                self._opened_history = history
        self._send_batch()
        if self._gap and (peers := self._channel.peers()):
            source = self._last_sender if self._last_sender in peers else peers[0]
            self._send([source], _PageRequest(self._gap[1]))
        requests = self._requests
        self._requests = {}
        if requests or self._stopped.is_set() or self._services.sources.now() >= self._save_at:
            await self._save()
        for name, after in requests.items():
            samples = await asyncio.to_thread(self._file.page, after, MESSAGE_SAMPLES)
            self._send([name], _Page(after, samples))

    async def _try_tick(self) -> None:
        """Call ``tick``, and log a storage error instead of raising it."""
        try:
            await self.tick()
        except StorageError as error:
            self._warn(str(error))

    async def _run(self) -> None:
        """Call ``tick`` every ``TICK_SECONDS``, until ``close`` is called."""
        while not self._stopped.is_set():
            await self._try_tick()
            with suppress(TimeoutError):
                async with asyncio.timeout(until_tick(TICK_SECONDS)):
                    await self._stopped.wait()

    def _send_batch(self) -> None:
        """Send up to ``MESSAGE_SAMPLES`` unsent samples to all peers, and queue them for saving."""
        unsent = self._samples.unsent
        if samples := [unsent.popleft() for _ in range(min(len(unsent), MESSAGE_SAMPLES))]:
            previous = self._last_batch
            self._last_batch = self._services.sources.wall()
            self._send(self._channel.peers(), _Batch(self._last_batch, previous, samples))
            self._unsaved.extend(samples)

    def _send(self, names: list[str], message: _Message) -> None:
        """Encode a message, and send it to each of the named servers."""
        data = msgspec.msgpack.encode(message)
        for name in names:
            self._channel.send(name, data)

    async def _save(self) -> None:
        """Write the queued samples to the file, expire old ones, and schedule the next save.

        Samples of a kind whose expiration time is 0 are dropped instead.
        """
        now = self._services.now()
        kept = self._services.config.usage.expiration_seconds
        # Within an interval, since readers see only the saved samples and the current one.
        self._save_at = self._services.sources.now() + min(SAVE_SECONDS, self._interval / 2)
        self._samples.expire(now - 2 * self._interval - CURRENT_SECONDS)
        samples = [sample for sample in self._unsaved if kept[sample.KIND]]
        self._unsaved.clear()
        is_sure = self._services.sources.is_sure()
        if samples:
            await asyncio.to_thread(
                self._file.save,
                samples,
                keep=range(now - max(kept) if is_sure else 0, now + _CLOCK_SKEW_SECONDS),
                complete_until=self._gap[0] if self._gap else self._last_batch,
            )
            self._error = ""

    def _warn(self, error: str) -> None:
        """Log that samples are lost, unless the error is the same as the last one."""
        if error != self._error:
            self._error = error
            _log.warning("monitoring samples are lost", error=error)
