"""What each receiver was told, and how a delivered message changes that."""

from collections.abc import Iterable

from msgspec import Struct, field
from msgspec.structs import replace

from oned.model.calls.json_rows import JsonRows
from oned.resources.notifications.incidents import Incident

MEMORY_SECONDS = 3600
"""Messages about one subject count as repeats unless they are this far apart."""

INCIDENTS_KEPT = 8
_SENDERS_KEPT = 16


class Entry(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A standing problem, as a message tells it.

    Attributes:
        name: that of its ``Problem``.
        extent: a digest of the affected objects, if it is about objects.
        witness: the only server that reports it, if any. While that is away, its end is unknown.
    """

    name: str
    server: str = ""
    is_critical: bool = False
    text: str
    remedy: str = ""
    extent: str = ""
    witness: str = ""

    @property
    def key(self) -> str:
        """Identifies the problem while it lasts. Its text may change."""
        return f"{self.name}/{self.server}"


class Tally(Struct, frozen=True):
    """The incidents of one kind: how many there were, how many were told, and the latest others."""

    total: int = 0
    told: int = 0
    latest: tuple[str, ...] = ()


class Repeats(Struct, frozen=True):
    """How many messages in a row have reported one subject, and when the last one mentioned it."""

    count: int = 0
    time: int = 0

    def recent(self, time: float) -> int:
        """Return ``count``, or 0 if the last message was long before ``time``."""
        return self.count if abs(time - self.time) < MEMORY_SECONDS else 0


class News(Struct, frozen=True, kw_only=True):
    """The content of one message.

    Attributes:
        changed: problems that have become critical, or now affect other objects.
        incidents: the tallies that have untold incidents, by kind.
    """

    begun: tuple[Entry, ...] = ()
    changed: tuple[Entry, ...] = ()
    ended: tuple[Entry, ...] = ()
    incidents: dict[str, Tally] = field(default_factory=dict)


class Delivery(Struct, frozen=True):
    """Says that the receiver with the ID ``receiver`` has accepted a message.

    Attributes:
        sender: the server's name.
        time_ms: grows with each delivery of one sender, even if its clock is set back.
    """

    receiver: str
    sender: str
    time_ms: int
    news: News


class Ledger(Struct, frozen=True, kw_only=True):
    """What one receiver was told.

    Attributes:
        told: the problems that it believes to last, by key.
        repeats: by a problem's key, or a kind of incident.
        senders: the ``time_ms`` of each server's last delivery that is included.
        error: why it gets nothing, if that has lasted. It quotes no part of the URL.
    """

    told: dict[str, Entry] = field(default_factory=dict)
    incidents: dict[str, Tally] = field(default_factory=dict)
    repeats: dict[str, Repeats] = field(default_factory=dict)
    senders: dict[str, int] = field(default_factory=dict)
    error: str = ""

    def includes(self, delivery: Delivery) -> bool:
        return delivery.time_ms <= self.senders.get(delivery.sender, 0)

    def after(self, deliveries: Iterable[Delivery]) -> Ledger:
        """Return the ledger with these deliveries. Those that it includes change nothing."""
        ledger = self
        for delivery in sorted(deliveries, key=lambda each: each.time_ms):
            if not ledger.includes(delivery):
                ledger = _after(ledger, delivery)
        return ledger

    def with_incidents(self, incidents: Iterable[Incident]) -> Ledger:
        """Return the ledger with further incidents to tell."""
        tallies = dict(self.incidents)
        for incident in incidents:
            old = tallies.get(incident.kind, Tally())
            latest = (*old.latest, incident.text)[-INCIDENTS_KEPT:]
            tallies[incident.kind] = Tally(old.total + 1, old.told, latest)
        return replace(self, incidents=tallies)


ROWS = JsonRows("NOTIFY_LEDGER_", Ledger)
"""By the receiver's name."""


def _after(ledger: Ledger, delivery: Delivery) -> Ledger:
    """Return ``ledger`` with one more delivery."""
    news, time = delivery.news, delivery.time_ms // 1000
    ended = {entry.key for entry in news.ended}
    reported = {entry.key: entry for entry in (*news.begun, *news.changed)}
    told = {key: entry for key, entry in ledger.told.items() if key not in ended} | reported
    tallies = dict(ledger.incidents)
    for kind, sent in news.incidents.items():
        if (tally := tallies.get(kind)) and tally.told < sent.total <= tally.total:
            untold = tally.total - sent.total
            tallies[kind] = Tally(tally.total, sent.total, tally.latest[-untold:] if untold else ())
    repeats = dict(ledger.repeats)
    for key in (*reported, *news.incidents):
        repeats[key] = Repeats(repeats.get(key, Repeats()).recent(time) + 1, time)
    for key in ended & repeats.keys():
        repeats[key] = Repeats(repeats[key].count, time)
    senders = ledger.senders | {delivery.sender: delivery.time_ms}
    return replace(
        ledger,
        told=told,
        incidents=tallies,
        repeats={key: each for key, each in repeats.items() if key in told or each.recent(time)},
        senders=dict(sorted(senders.items(), key=lambda item: item[1])[-_SENDERS_KEPT:]),
    )
