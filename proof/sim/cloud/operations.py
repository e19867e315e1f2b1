"""The operations of the sweep, each as two short scripts for one VM."""

from __future__ import annotations

import asyncio
from typing import NamedTuple

from proof.sim.cloud import faults
from proof.sim.cloud.trial import CloudTrial
from proof.sim.cloud.users import OS_IMAGE, PERSISTENT_IMAGE

MOMENT_SECONDS = 0.14
"""Long enough for a host to begin a copy, a start or a shutdown, and too short to finish it."""


class Operation(NamedTuple):
    """Each word of ``before`` comes to rest without faults. Those of ``calls`` follow closely.

    A word is a call, a fault of all hosts, ``heal``, or a pause such as ``2s``.
    """

    before: str
    calls: str


OPERATIONS = {
    "create": Operation("", "create"),
    "create-over-foreign-directory": Operation("foreign-directory", "create"),
    "hold": Operation("create-too-large", "hold"),
    "release": Operation("create-on-hold", "release"),
    "deploy": Operation("create-on-hold", "deploy"),
    "poweroff": Operation("create", "poweroff"),
    "poweroff-hard": Operation("create", "poweroff-hard"),
    "poweroff-then-hard": Operation("create", "poweroff poweroff-hard"),
    "resume": Operation("create poweroff-hard", "resume"),
    "reboot": Operation("create", "reboot"),
    "reboot-hard": Operation("create", "reboot-hard"),
    "terminate": Operation("create", "terminate"),
    "terminate-hard": Operation("create", "terminate-hard"),
    "terminate-persistent": Operation("create-persistent poweroff-hard", "terminate"),
    "guest-stops": Operation("create", "guest-stops"),
    "terminate-after-failed-save": Operation(
        "create-persistent failing-copies terminate-hard heal", "terminate"
    ),
    "host-unreachable": Operation("create", "host-cut-off 5s resume heal"),
    "libvirt-down": Operation("create", "libvirt-down poweroff-hard heal"),
    "late-report": Operation("create late-reports", "poweroff-hard 0.5s resume 1.5s"),
    "late-result": Operation("create late-results", "reboot guest-stops"),
    "recover-retry": Operation("failing-starts create heal", "recover-retry"),
    "recover-failure": Operation("create poweroff-hard", "resume recover-failure"),
    "recover-unreachable": Operation(
        "create poweroff-hard", "host-cut-off resume recover-failure heal"
    ),
    "recover-success": Operation("create", "poweroff recover-success"),
    "recover-delete": Operation("", "create recover-delete"),
    "recover-recreate": Operation("create", "recover-recreate"),
    "recover-delete-db": Operation("create", "recover-delete-db"),
    "image-import": Operation("", "image-import"),
    "image-create": Operation("", "image-create"),
    "image-clone": Operation("", "image-clone"),
    "image-delete": Operation("", "image-delete"),
}


async def perform(trial: CloudTrial, script: str) -> None:
    for place, word in enumerate(script.split()):
        if place:
            await asyncio.sleep(MOMENT_SECONDS)
        if word.endswith("s") and word[0].isdigit():
            await asyncio.sleep(float(word[:-1]))
        elif word == "heal":
            trial.heal_hosts()
        elif word in faults.OF_HOSTS:
            for host in trial.world.hosts.values():
                faults.OF_HOSTS[word](trial.world, host)
        else:
            await _call(trial, word)


async def _call(trial: CloudTrial, word: str) -> None:
    users = trial.users
    match word:
        case "create" | "create-on-hold":
            await users.create(hold=word == "create-on-hold")
        case "create-too-large":
            await users.create(cpu=5)
        case "create-persistent":
            await users.create(images=(PERSISTENT_IMAGE,))
        case "image-import" | "image-create":
            await users.create_image(empty=word == "image-create")
        case "image-clone":
            await users.clone_image(OS_IMAGE)
        case "image-delete":
            await users.delete_image(OS_IMAGE)
        case _:
            if vm := trial.world.judge.tables.vms.get(0):  # a fault may have prevented it
                await users.act(vm, word)
