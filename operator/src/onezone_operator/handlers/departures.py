"""Tracks deleted fixtures (resources such as OneHost) whose objects still exist in the zone."""

from dataclasses import dataclass, field
from datetime import datetime, timedelta

import structlog

from onezone_operator.errors import KubeError, ZoneError
from onezone_operator.execute.fixtures import Connection
from onezone_operator.fixtures.cloud import NOUNS
from onezone_operator.fixtures.steps import Reason
from onezone_operator.fixtures.unclaimed import MARKED, describe_unclaimed
from onezone_operator.kube.events import create_event
from onezone_operator.kube.interface import KubeApi
from onezone_operator.models.fixture import AnyFixture
from onezone_operator.models.onezone import OneZone

log = structlog.get_logger()

REMEMBERED = timedelta(minutes=5)

_Seen = list[tuple[datetime, AnyFixture]]
"""Each fixture's last version and when it was listed, the latest first."""


@dataclass(slots=True)
class Departures:
    """Remembers the fixtures that have just vanished, so that a successor inherits their status.

    A fixture that keeps its object has no finalizer. Without this memory, as after a restart of the
    operator, a successor that never saw it needs ``spec.adopt`` and starts with an empty record.
    """

    _seen: dict[tuple[str, tuple[str, str]], _Seen] = field(default_factory=dict)
    """By namespace and zone."""

    def note(self, present: list[AnyFixture], now: datetime) -> list[AnyFixture]:
        """Remember the ``present`` fixtures, and return the recently deleted ones, latest first.

        ``present`` must be all fixtures of one namespace and zone. If it is empty, so is the
        result.
        """
        if not present:
            return []
        oldest = now - REMEMBERED
        key = (present[0].metadata.namespace, present[0].zone_key)
        known = self._seen.pop(key, [])
        uids = {fixture.metadata.uid for fixture in present}
        gone = [
            (time, fixture)
            for time, fixture in known
            if time > oldest and fixture.metadata.uid not in uids
        ]
        self._seen = {place: seen for place, seen in self._seen.items() if seen[0][0] > oldest}
        self._seen[key] = [*((now, fixture) for fixture in present), *gone]
        return [fixture for _, fixture in gone]


async def report_unclaimed(kube: KubeApi, zone: OneZone, to: Connection, now: datetime) -> None:
    """Record a Warning Event if a restored zone has objects whose fixtures were deleted.

    This reads the zone's pools into ``to.cloud``. Failed calls are only logged.
    """
    try:
        for noun in (NOUNS[each] for each in MARKED):
            to.cloud.pools[noun] = await to.objects.read_pool(noun)
        if text := describe_unclaimed(to.cloud):
            reason = str(Reason.RESTORED)
            await create_event(kube, zone, kind="Warning", reason=reason, message=text, now=now)
    except (KubeError, ZoneError) as error:
        log.warning("event was not written", error=str(error))
