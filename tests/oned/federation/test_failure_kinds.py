"""A slave's caller learns the kind of a failure in the master, or on the way to it."""

import asyncio

from oned.base.errors import Busy, OutcomeUnknown
from tests.oned.federation.scenarios import scenario


async def kind_of_new_group(zone, name):
    return (await zone.answer("group.allocate", name)).kind


def failing_with(error):
    def propose(*_arguments, **_options):
        future = asyncio.get_running_loop().create_future()
        future.set_exception(error)
        return future

    return propose


@scenario
async def test_the_kind_reaches_the_caller(world, monkeypatch):
    master, slave = await world.federate(2)
    assert await kind_of_new_group(slave, "users") == "refused"
    for error, kind in ((Busy, "transient"), (OutcomeUnknown, "unknown")):
        with monkeypatch.context() as patch:
            patch.setattr(master.database, "propose", failing_with(error("")))
            assert await kind_of_new_group(slave, "lab") == kind
    world.isolate(slave)
    await asyncio.sleep(10)
    assert await kind_of_new_group(slave, "lab") == "transient"
