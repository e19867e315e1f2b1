"""Renders hundreds of thousands of series in Prometheus' text format, in short pieces.

``prometheus_client`` builds an object for each sample, and cannot pause.

The series belong to the zone, and the server that exports them changes. Prometheus marks a series
stale as soon as its target omits it or fails, which would restart every alert's ``for`` at each
failover. It does not do so for samples with a timestamp, so these have one. A series that has
really ended would then linger for five minutes. It is therefore sent once more without a
timestamp, and the next scrape marks it stale.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from itertools import islice

from cachetools import FIFOCache

CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"

PIECE_LINES = 2000
LOOKBACK_SECONDS = 300
"""Prometheus by default drops a series this long after its last sample."""

SCRAPERS_MAX = 32
"""So many scrapers are remembered, to tell each of them which series have ended."""

_ESCAPES = str.maketrans({"\\": "\\\\", '"': '\\"', "\n": "\\n"})


@dataclass(frozen=True, eq=False)
class Gauges:
    """Metrics that have the same labels.

    Attributes:
        labels: their names.
        meanings: the help text of each metric, by its name.
    """

    labels: tuple[str, ...]
    meanings: Mapping[str, str]

    def labelled(self, *values: int | str) -> str:
        """Return the label text of a series, such as ``{one_vm_id="7"}``, with its values
        escaped.
        """
        pairs = [
            f'{name}="{value.translate(_ESCAPES) if isinstance(value, str) else value}"'
            for name, value in zip(self.labels, values, strict=True)
        ]
        return f"{{{','.join(pairs)}}}" if pairs else ""


type Values = tuple[float, ...]
"""One for each metric of a ``Gauges``, in their order."""

type Series = dict[Gauges, dict[str, Values]]
"""Values by the result of ``Gauges.labelled``."""


def render(current: Series, ended: Series, time_ms: int) -> Iterator[bytes]:
    """Yield the text of a scrape, in pieces of at most ``PIECE_LINES``."""
    for gauges, rows in current.items():
        for at, (name, meaning) in enumerate(gauges.meanings.items()):
            yield f"# HELP {name} {meaning}\n# TYPE {name} gauge\n".encode()
            for part, end in ((rows, f" {time_ms}\n"), (ended.get(gauges, {}), "\n")):
                rest = iter(part.items())
                while lines := [f"{name}{k} {v[at]}{end}" for k, v in islice(rest, PIECE_LINES)]:
                    yield "".join(lines).encode()


class Endings:
    """Tracks which series have ended since each scraper's last scrape."""

    def __init__(self) -> None:
        self._last: Series = {}
        self._ended: dict[Gauges, dict[str, tuple[float, Values]]] = {}
        self._told: FIFOCache[object, float] = FIFOCache(SCRAPERS_MAX)

    def follow(self, current: Series, now: float) -> None:
        """Record as ended the series that the previous call had, and ``current`` lacks.

        Forget ended series that have returned, or are older than ``LOOKBACK_SECONDS``.
        """
        for gauges, rows in current.items():
            last = self._last.get(gauges, {})
            self._ended[gauges] = {
                labels: ending
                for labels, ending in self._ended.get(gauges, {}).items()
                if labels not in rows and now - ending[0] < LOOKBACK_SECONDS
            } | {labels: (now, last[labels]) for labels in last.keys() - rows.keys()}
        self._last = current

    def untold(self, scraper: object, now: float) -> Series:
        """Return the last values of the series that have ended since the scraper's last scrape.

        Return {} for a scraper that has not scraped within ``LOOKBACK_SECONDS``.
        """
        told = self._told.get(scraper)
        if told is None or now - told >= LOOKBACK_SECONDS:
            return {}
        return {
            gauges: {labels: values for labels, (time, values) in ended.items() if time > told}
            for gauges, ended in self._ended.items()
        }

    def told(self, scraper: object, time: float) -> None:
        """Record ``time`` as the scraper's last scrape. Only ``SCRAPERS_MAX`` scrapers are kept."""
        self._told[scraper] = time
