"""Reports a zone whose stored credentials are not protected, or not all of them yet."""

from collections.abc import Callable, Iterator, Mapping

from oned.fitness.impairments import Finding
from oned.fitness.probe import Probe
from oned.fitness.problems import PLAIN_CREDENTIALS
from oned.fitness.production import AWAIT_CONVERSION, PROTECT_PRIMARY
from oned.model import standby
from oned.model.accounts import protection
from oned.model.tables.entry import Reader


class Credentials(Probe[None]):
    """Reads the state of protection. ``reader`` returns None while there is no usable data.

    ``step`` is the remedy that fits the installation.
    """

    name = "credentials"

    def __init__(self, reader: Callable[[], Reader | None], step: str = "") -> None:
        self._reader = reader
        self._step = step

    def judge(self, _peers: Mapping[str, None]) -> Iterator[Finding]:
        """Yield a notice unless all of the zone's credentials are protected."""
        if (reader := self._reader()) is None:
            return
        state = protection.state(reader)
        if state is protection.State.PLAIN:
            yield PLAIN_CREDENTIALS.found(
                "The stored credentials are not protected",
                remedy=PROTECT_PRIMARY if standby.is_read_only(reader) else self._step,
            )
        elif state is protection.State.CONVERTING:
            yield PLAIN_CREDENTIALS.found(
                "The stored credentials are still being converted",
                remedy=AWAIT_CONVERSION,
            )
