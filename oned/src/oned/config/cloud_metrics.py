"""The settings of the metrics of hosts, datastores and VMs."""

from dataclasses import dataclass
from pathlib import Path

from oned.config import kinds
from oned.config.declarations import lenient
from oned.template import types


@dataclass(frozen=True, slots=True)
class CloudMetricsSettings:
    """CLOUD_METRICS: who may read ``/metrics/cloud`` on the admin port.

    Attributes:
        access: off, token or open. It is explicit, so that a mistake in TOKEN_FILE opens nothing.
        token_file: has the bearer token. It is read at each scrape.
    """

    access: str = lenient("ACCESS", types.Choice("off", "token", "open"), "off")
    token_file: Path | None = lenient("TOKEN_FILE", kinds.OptionalPath(), None)
