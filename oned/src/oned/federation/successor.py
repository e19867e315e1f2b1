"""Publishes a zone's new API URL, its ENDPOINT, to the federation after a failover.

The URL changes when the zone's standby, its copy at another site, is promoted.
"""

from collections.abc import Callable

from oned.federation.peers import Peers
from oned.model.access.callers import SERVER
from oned.resources.catalogue import all_methods
from oned.resources.zone.standby import succession
from oned.template import Template

_MERGE = 1


async def announce(peers: Peers, can_write: Callable[[], bool]) -> None:
    """Publish this zone's new ENDPOINT, if one is pending, as soon as ``can_write`` is true.

    It calls ``one.zone.update``, which is idempotent.
    Then it clears the pending value.
    """
    changes = peers.changes
    if (endpoint := changes.read(succession.unannounced)) is None:
        return
    await peers.wait_until(can_write, None)
    template = Template()
    template.set("ENDPOINT", endpoint)
    arguments = [peers.services.zone_id, template.to_xml(), _MERGE]
    await changes.carry_out(all_methods().get("one.zone.update"), arguments, SERVER, lambda: SERVER)
    await changes.decide(succession.note_announced)
