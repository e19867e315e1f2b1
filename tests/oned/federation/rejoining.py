"""Ways out of a federation, and back into it, through the API."""

import asyncio

from oned import fsck
from oned.model.federation.membership import Membership
from oned.model.tables import attributes, counters
from oned.model.tables.entry import Change
from oned.resources.federation import departures, roles, shared
from tests.oned.federation.world import ONEADMIN

EAST, NAME = 100, "zone-1"
VM = "NAME=kept CPU=1 MEMORY=64"


async def token_for(master, name=NAME, seconds=600):
    """Invite a zone once it has been silent for long enough."""
    await asyncio.sleep(roles.SILENCE_SECONDS)
    return await master("federation.invite", name, seconds)


async def join(zone, token, *, keep=False, replace=False, new_id=False):
    password = ONEADMIN.partition(":")[2]
    zone_id = await zone("federation.join", token, password, keep, replace, new_id)
    zone.session = ONEADMIN
    return zone_id


async def rejoin(world, zone, master, name=NAME, **choices):
    zone_id = await join(zone, await token_for(master, name), **choices)
    await world.settle(master, zone)
    assert errors(master) == errors(zone) == []
    return zone_id


async def leave_as_release_0_4_did(zone):
    """It kept its log and counters, and forgot its federation."""
    lasts = {name: counters.last_oid(zone.database, name) for name in shared.COUNTERS}
    await zone("federation.leave")
    await asyncio.sleep(1)
    own = zone.services.membership
    alone = Membership(zone_id=own.zone_id, credentials=own.credentials)
    statements = (
        *attributes.put(*alone.row()),
        attributes.delete(departures.NAME),
        *map(counters.ROWS.update, lasts.items()),
    )
    zone.fail_over(lambda: zone.database.apply(Change(statements)))


async def add_vm(zone, user, password="a-secret"):
    return await zone("vm.allocate", VM, True, session=f"{user}:{password}")


async def owner_of(zone, vm):
    return await zone.read("concat(UID, ' ', UNAME, ' ', GID, ' ', GNAME)", "vm.info", vm)


async def account(zone, name, path="ID"):
    return await zone.read(f"USER[NAME='{name}']/{path}", "userpool.info")


def errors(zone):
    return [each.text for each in fsck.check(zone.database)]
