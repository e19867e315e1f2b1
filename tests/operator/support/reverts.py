"""A tool that takes snapshots of all volumes, and reverts them while the objects stay."""

import copy

from tests.operator.support.servers import Servers


class VolumeSnapshots:
    """The content of all volumes at one instant."""

    def __init__(self, world: Servers) -> None:
        self._disks = copy.deepcopy(world.disks)
        self._members = copy.deepcopy(world.members)
        self._position = world.term, world.commit, world.level

    def fits(self, world: Servers) -> bool:
        """Whether the zone still has the same members and volumes, and was not rebuilt since."""
        rebuilds = [
            {name: disk.founded for name, disk in disks.items()}
            for disks in (self._disks, world.disks)
        ]
        return self._members == world.members and rebuilds[0] == rebuilds[1]

    def revert(self, world: Servers) -> None:
        """Restart all servers on the saved content, in the pods that they have."""
        world.disks.update(copy.deepcopy(self._disks))
        world.members = copy.deepcopy(self._members)
        world.term, world.commit, world.level = self._position
        world.leader = None
