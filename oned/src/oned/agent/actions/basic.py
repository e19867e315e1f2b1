"""The actions that every release has. Their work types are in ``oned.agent.protocol``."""

from __future__ import annotations

from posixpath import dirname

from oned.agent import disks, images, machines, storage
from oned.agent.action import Action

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
    "import": Action(images.import_file, lambda it: [dirname(it["path"])]),
    "create": Action(
        images.create, lambda it: [it["directory"], *disks.mounts([it["disk"]["source"]])]
    ),
    "remove": Action(images.remove, lambda it: [dirname(it["path"])]),
}
