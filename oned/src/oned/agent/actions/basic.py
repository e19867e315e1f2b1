"""The actions that every release has. Their work types are in ``oned.agent.protocol``."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from posixpath import dirname
from typing import Any

from oned.agent import storage
from oned.agent.execution.action import Action
from oned.agent.execution.attempt import Attempt
from oned.agent.guests import machines
from oned.agent.protocol import Result
from oned.agent.storage import disks
from oned.agent.storage.ceph import images as rbd_images
from oned.agent.storage.files import images

_Handler = Callable[[Attempt, Any], Awaitable[Result]]


def _by_backend(file: _Handler, rbd: _Handler) -> _Handler:
    return lambda attempt, work: (rbd if "volume" in work else file)(attempt, work)


ACTIONS = {
    "prepare": Action(machines.prepare, lambda it: storage.mounts(it["machine"], it["disks"])),
    "boot": Action(machines.boot, lambda it: storage.mounts(it["machine"])),
    "shutdown": Action(machines.shutdown),
    "destroy": Action(machines.destroy),
    "reboot": Action(machines.restart),
    "reset": Action(machines.restart),
    "inspect": Action(machines.inspect),
    "cleanup": Action(machines.cleanup),
    "save": Action(
        machines.save, lambda it: storage.mounts(it["machine"]) + disks.mounts(it["disks"].values())
    ),
    "import": Action(
        _by_backend(images.import_file, rbd_images.import_file), lambda it: [dirname(it["path"])]
    ),
    "create": Action(
        _by_backend(images.create, rbd_images.create),
        lambda it: [it["directory"], *disks.mounts([it["disk"]["source"]])],
    ),
    "remove": Action(
        _by_backend(images.remove, rbd_images.remove), lambda it: [dirname(it["path"])]
    ),
}
