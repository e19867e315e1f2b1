"""Reports the lasting problems that follow from this server's status and settings."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

from oned.base.advice import here
from oned.fitness import conditions, problems, remedies
from oned.fitness.impairments import Finding
from oned.fitness.probe import Probe
from oned.model import activation
from oned.model.tables import levels
from oned.model.zones import Zone
from oned.transactions.services import TransactionServices

_QUIET_SECONDS = 5.0
"""How often the status is examined while it shows no problem and Raft's state does not change."""


class Conditions(Probe[None]):
    """Runs ``oned.fitness.conditions``.

    Args:
        services: of this server.
        report: returns ``/status``, and the elections that this server has seen.
        is_readable: whether this server has the zone's tables, and can read them.
        conflicts: returns this server's troubles but for its database, which is an impairment.
    """

    name = "conditions"

    def __init__(
        self,
        services: TransactionServices,
        report: Callable[[], Mapping[str, Any]],
        is_readable: Callable[[], bool],
        conflicts: Callable[[], Sequence[str]] = tuple,
    ) -> None:
        self._conflicts = conflicts
        self._services = services
        self._report = report
        self._is_readable = is_readable
        self._quiet_state: object = None
        self._quiet_until = 0.0

    def judge(self, _peers: Mapping[str, None]) -> Iterator[Finding]:
        """Yield findings for the Raft node's faults, a disabled audit trail, and the zone's state.

        The zone's state comes from ``/status`` and the database. If it shows no problem, it is not
        examined again for ``_QUIET_SECONDS``, or until Raft's state changes.
        """
        if troubles := self._conflicts():
            yield problems.TROUBLE.found("; ".join(troubles))
        if not self._services.audit.is_enabled:
            yield problems.AUDIT_OFF.found("has its audit trail disabled")
        now = self._services.sources.now()
        state = self._services.database.status()
        if state == self._quiet_state and now < self._quiet_until:
            return
        self._quiet_state = None
        is_quiet = True
        for finding in self._of_status():
            is_quiet = False
            yield finding
        if is_quiet:
            self._quiet_state = state
            self._quiet_until = now + _QUIET_SECONDS

    def _of_status(self) -> Iterator[Finding]:
        """Build ``/status``, and yield the problems in it and in the zone's tables."""
        status = self._report()
        yield from conditions.of_status(status)
        if self._is_readable():
            yield from self._of_tables(status)

    def _of_tables(self, status: Mapping[str, Any]) -> Iterator[Finding]:
        """Yield findings if the zone is disabled, closed, held at a level or inactive, or if its
        ENDPOINT wrongly names HTTP.
        """
        services = self._services
        zone_id = services.zone_id
        reader = services.database.reader
        if services.zone_disabled:
            remedy = f"When the maintenance is over, run 'onezone enable {zone_id}'."
            text = "The zone is disabled: it refuses changes, and runs no schedules"
            yield problems.ZONE_DISABLED.found(text, remedy=remedy)
        if reason := services.why_closed():
            yield problems.CLOSED.found(f"refuses calls, because {reason}")
        elif (level := levels.of(reader)) < levels.LATEST and levels.is_held(reader):
            yield _level_held(level, zone_id)
        yield from conditions.of_activation(
            services.phase, activation.advice(reader), zone_id, is_standby=services.is_read_only
        )
        if zone := Zone.load(reader, zone_id):
            servers = [member["endpoint"] for member in status["members"]]
            yield from conditions.of_endpoint(zone_id, zone.template.get("ENDPOINT"), servers)


def _level_held(level: int, zone_id: int) -> Finding:
    """Return the notice for a zone that is held at ``level``."""
    text = f"The zone is held at level {level} of {levels.LATEST}"
    remedy = remedies.ALL[problems.LEVEL_HELD.name].fit(here())
    remedy = remedy.replace("--release", f"{zone_id} --release")
    return problems.LEVEL_HELD.found(text, remedy=remedy)
