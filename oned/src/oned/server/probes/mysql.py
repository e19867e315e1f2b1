"""Reports a copy in MySQL that is behind."""

from collections.abc import Iterator, Mapping

from oned.fitness.impairments import Finding
from oned.fitness.probe import Probe
from oned.fitness.problems import MYSQL_BEHIND
from oned.storage.mirror import Mirror


class MySQLCopy(Probe[None]):
    """Asks the server's mirror, which checks MySQL also while nothing is written."""

    name = "mysql"

    def __init__(self, mirror: Mirror | None) -> None:
        self._mirror = mirror

    def judge(self, _peers: Mapping[str, None]) -> Iterator[Finding]:
        """Yield a finding, with cause and remedy, if the copy in MySQL cannot be kept current."""
        if self._mirror is not None and (trouble := self._mirror.trouble()):
            yield MYSQL_BEHIND.found(
                f"cannot keep its copy in MySQL up to date: {trouble.cause}",
                remedy=f"{trouble.remedy}.",
            )
