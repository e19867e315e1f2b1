"""Tracks which zones of a federation know each member's new certificate.

The state is only in memory: a new leader rebuilds it by probing the other zones.
"""

from collections.abc import Iterable

from oned.model.federation import membership
from oned.model.federation.successions import Successions
from oned.transactions.services import TransactionServices


class Awareness:
    def __init__(self, services: TransactionServices) -> None:
        self._services = services
        self._informed: dict[str, set[int]] = {}
        """The zones that know a member's certificate."""

    def note(self, zone_id: int, known: Successions, informed: Iterable[int]) -> None:
        """Record which members' current certificates the zone ``zone_id`` knows.

        Args:
            zone_id: the zone that has reported.
            known: all the successions that the reporting zone has.
            informed: further zones that, by its report, know our current certificate. They are
                recorded only if ``known`` includes that certificate.
        """
        certificates = {succession.certificate for succession in known}
        before = self._informed
        self._informed = {}
        for member in membership.members(self._services.database.reader):
            zones = before.get(member.certificate, set()) - {zone_id}
            if member.certificate in certificates:
                zones |= {zone_id, *(informed if member.zone_id == self._services.zone_id else ())}
            self._informed[member.certificate] = zones

    def informed_of(self, zone_id: int) -> tuple[int, ...]:
        """Return the members that are known to have a zone's present certificate."""
        members = membership.members(self._services.database.reader)
        certificate = next((it.certificate for it in members if it.zone_id == zone_id), "")
        zones = self._informed.get(certificate, ())
        return tuple(it.zone_id for it in members if it.zone_id in zones)

    def unaware(self) -> list[int]:
        """Return the members that may still accept a former key of this zone."""
        own = self._services.membership
        if (
            not own.credentials
            or own.is_replaced
            or not own.lineage(own.credentials.certificate)[1:]
        ):
            return []
        known = {own.zone_id, *self.informed_of(own.zone_id)}
        return sorted(
            {it.zone_id for it in membership.members(self._services.database.reader)} - known
        )
