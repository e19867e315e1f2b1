"""Random faults for a world of Raft cores."""

import random

from oned.raft.types import Disk
from tests.oned.raft.world import World

FAULTS = (
    *("propose", "propose", "crash", "restart", "cut", "heal link", "transfer", "wait"),
    *("slow", "stuck", "quick"),
)


def act(world: World, fault: str, chooser: random.Random) -> None:
    server_id = chooser.choice(list(world.servers))
    match fault:
        case "propose":
            leader = world.leader()
            if leader is not None and not leader.core.leadership.transfer:
                world.propose()
        case "crash" if len(world.down) < len(world.servers) // 2 + 1:
            if server_id not in world.down:
                world.crash(server_id)
        case "restart" if server_id in world.down:
            world.restart(server_id)
        case "cut":
            world.cut = {server_id}
        case "heal link":
            world.cut = set()
        case "slow" | "stuck" | "quick":
            world.servers[server_id].core.disk = Disk(fault)
        case "transfer":
            leader = world.leader()
            target = chooser.choice(list(leader.core.voters)) if leader else None
            if leader and target != leader.server_id and leader.core.leadership.transfer is None:
                leader.core.transfer(world.now, target)
        case _:
            pass
    world.advance(chooser.uniform(0.01, 0.8))
