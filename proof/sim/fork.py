"""Tries something on a copy of a world, so that runs with the same beginning share it."""

import gc
import os
import pickle
import traceback
from collections.abc import Callable
from pathlib import Path

from proof.sim.rules import Broken, Violation
from proof.sim.world import World


def in_a_copy(world: World, work: Callable[[], None]) -> Violation | None:
    """Do ``work`` in a forked process; the rule that was broken there, if any."""
    before = _files(world)
    reading, writing = os.pipe()
    if (child := os.fork()) == 0:
        gc.disable()  # a collection would copy the pages that it visits
        try:
            work()
        except Broken as broken:
            os.write(writing, pickle.dumps(broken.violation))
        except BaseException:  # noqa: BLE001 (the parent reports it)
            traceback.print_exc()
            os._exit(1)
        finally:
            os._exit(0)
    os.close(writing)
    with os.fdopen(reading, "rb") as pipe:
        found = pipe.read()
    _, status = os.waitpid(child, 0)
    after = _files(world)
    for path in after.keys() - before.keys():
        path.unlink()
    for path, content in before.items() - after.items():
        path.write_bytes(content)
    if status:
        return Violation("crash", f"wait status {status}", world.agenda.now)
    return pickle.loads(found) if found else None


def _files(world: World) -> dict[Path, bytes]:
    """The little of a world that is not in memory, and that a copy changes for both."""
    paths = (path for each in world.machines.values() for path in each.directory.rglob("*"))
    return {path: path.read_bytes() for path in paths if path.is_file()}
