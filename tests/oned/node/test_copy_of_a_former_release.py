"""A copy that runs a former release dials its original's peers, which refuse it."""

import shutil

from structlog.testing import capture_logs

from tests.oned.node.zone_of_nodes import Zone, attributes, running_zone, until

NAME = "server-2"


async def test_copy_from_before_an_upgrade_is_refused(tmp_path, next_level):
    drill = Zone(tmp_path / "drill")
    drill.former = {NAME}
    async with running_zone(tmp_path, former={NAME, "server-0"}, latest=next_level) as zone:
        drill.authority, zone.former = zone.authority, set()
        for name in (NAME, "server-0"):
            await zone.stop(name)
            shutil.copytree(tmp_path / name, drill.directory / name)
            await zone.start(name)
        nodes = zone.nodes.values()
        await until(lambda: all(node.store.state.level == next_level for node in nodes))
        members = (await zone.leader()).configuration()
        with capture_logs() as events:
            copy = await drill.start(NAME)
            try:
                await until(
                    lambda: any("may be a copy" in event.get("error", "") for event in events)
                )
                await zone.write("afterwards")
                await until(lambda: all("afterwards" in attributes(node) for node in nodes))
                assert (await zone.leader()).configuration() == members
                # Its database may be closed: the copy sets it aside as rolled back.
                assert copy.core.applied < (await zone.leader()).core.applied
            finally:
                await drill.stop(NAME)
