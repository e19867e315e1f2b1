"""The leader's latest data from hosts. It changes too often for the log, and decides nothing."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

from oned.agent.protocol import Report
from oned.model.pools.encryption import AttributeCipher
from oned.model.samples import Samples


@dataclass(slots=True)
class Progress:
    """How often this leader has tried an open order, and the order's last line of output."""

    attempts: int = 0
    output: str = ""
    is_unreachable: bool = False


@dataclass(slots=True)
class Observed:
    """Progress by the id of an order; time and content of the last report by the id of a host."""

    orders: dict[str, Progress] = field(default_factory=dict)
    hosts: dict[int, tuple[int, Report]] = field(default_factory=dict)
    unwritten_records: set[int] = field(default_factory=set)
    """The VMs whose records could not be written."""
    samples: Samples = field(default_factory=Samples)
    """Unlike the rest, these are on every server and outlast a term."""
    extracts: object = None
    """The server's ``Extracts`` of whole pools."""
    forecasts: object = None
    """The server's ``Forecasts`` of what the failure of each host would do."""
    federation: Callable[[], Mapping[str, Any] | None] = lambda: None
    """Returns the section ``federation`` of ``/status``, which has the zones' lag."""
    recovery: Callable[[], object] = lambda: None
    """Returns the ``Findings`` of a recovering master, if it has some."""
    standby: Callable[[], str] = str
    """Describes the lag on a standby's leader; empty on any other server."""
    key_file: Callable[[], AttributeCipher | None] = lambda: None
    """Reads this server's ``one_key``, which may be newer than the key that it has loaded."""
    lacks_key: Callable[[], bool] = bool
    """Returns True while this server cannot decrypt the zone's protected credentials."""
    has_marker: Callable[[str], bool] = lambda _text: False
    """Returns True if a text contains an encrypted credential that this server can decrypt."""
    authorities: frozenset[str] = frozenset()
    """The running servers that serve the zone's CA. Every server knows them."""
    peer_keys: Mapping[str, str] | None = None
    """The fingerprint of each peer's ``one_key``, or "" if it has none. None without a probe."""

    def end_term(self) -> None:
        """Clear the data that only a leader updates, when this server stops leading.

        That is the progress of work sent to hosts, the hosts' last reports, and the IDs of VMs
        whose recovery records could not be written. Monitoring samples stay.
        """
        self.orders.clear()
        self.hosts.clear()
        self.unwritten_records.clear()
