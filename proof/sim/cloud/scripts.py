"""Runs the scripts of the sweep's cases.

A word is a call, a fault of all hosts, ``heal``, or a pause such as ``2s``. ``@send`` waits until
the VM's operation is at that step. The sweep begins after the last such word, since other cases
cover the way there.
"""

import asyncio
from collections.abc import Awaitable, Callable

from proof.sim.cloud import faults, fencing
from proof.sim.cloud.declarations import OS_IMAGE, PERSISTENT_IMAGE
from proof.sim.cloud.operations.networks import UPDATES
from proof.sim.cloud.system import STEP_SECONDS
from proof.sim.cloud.trial import CloudTrial
from proof.sim.cloud.users import until

_IMAGE_CALLS: dict[str, Callable[[CloudTrial], Awaitable[None]]] = {
    "image-import": lambda it: it.users.create_image(empty=False),
    "image-create": lambda it: it.users.create_image(empty=True),
    "image-upload": lambda it: it.users.upload_image(),
    "image-flatten": lambda trial: trial.users.flatten_image(PERSISTENT_IMAGE),
    "image-persistent": lambda it: it.users.administer("one.image.persistent", OS_IMAGE, True),
    "image-clone": lambda it: it.users.clone_image(OS_IMAGE),
    "image-delete": lambda it: it.users.delete_image(OS_IMAGE),
    "image-delete-newest": lambda it: it.users.delete_image(max(it.world.judge.tables.images)),
    "image-restore": lambda it: it.users.restore_image(max(it.world.judge.tables.images)),
    "add-files": lambda it: it.users.add_files(),
}
_FILES = 'OS = [KERNEL_DS = "$FILE[IMAGE=KERNEL]"] CONTEXT = [FILES_DS = "$FILE[IMAGE=CONTEXT]"]'
_TPM = "TPM = [ MODEL = tpm-crb ]\n"
_ALL = f"DISK = [ IMAGE_ID = {PERSISTENT_IMAGE} ]\n{_TPM}"
_LOCAL = "TM_MAD_SYSTEM = ssh\n"
_TEMPLATES = {
    "create-with-files": _FILES,
    "create-with-tpm": _TPM,
    "create-with-all": _ALL,
    "create-local": _LOCAL,
    "create-local-with-all": _LOCAL + _ALL,
}

MOMENT_SECONDS = 0.14
"""Long enough for a host to begin a copy, a start or a shutdown, and too short to finish it."""


async def perform(trial: CloudTrial, script: str) -> None:
    words, judge = script.split(), trial.world.judge
    trial.awaited_steps = [word[1:] for word in words if word.startswith("@")]
    for place, word in enumerate(words):
        if place and not any(it.startswith("@") for it in words[max(place - 2, 0) : place + 1]):
            await asyncio.sleep(MOMENT_SECONDS)
        if word.startswith("@"):
            await until(
                lambda: judge.tables.step_of(judge.tables.vms[0]).name == trial.awaited_steps[0],
                STEP_SECONDS,
            )
            del trial.awaited_steps[0]
        elif word.endswith("s") and word[0].isdigit():
            await asyncio.sleep(float(word[:-1]))
        elif word == "heal":
            trial.heal_hosts()
        elif word in UPDATES:
            await trial.users.administer("one.vn.update", 0, UPDATES[word], 1)
            for requests in trial.world.judge.requests.values():
                requests.is_network_changed = True
        elif word in ("flush", "enable", "bring-back"):
            await trial.users.maintain(word)
        elif word in fencing.WORDS:
            await fencing.WORDS[word](trial)
        elif word in faults.IN_SCRIPTS:
            for host in trial.world.hosts.values():
                faults.IN_SCRIPTS[word](trial.world, host)
        else:
            await _call(trial, word)


async def _call(trial: CloudTrial, word: str) -> None:  # noqa: PLR0912  # one for each word
    users = trial.users
    match word:
        case "create" | "create-on-hold":
            await users.create(hold=word == "create-on-hold")
        case "create-too-large":
            await users.create(cpu=5)
        case "create-with-modules":
            await users.create(resize_mode="HOTPLUG")
        case "fill-host":
            await users.create(cpu=3, as_admin=True)
        case "create-large":
            await users.create(cpu=3, extra='SCHED_DS_REQUIREMENTS = "ID = 0"\n')
        case "create-pinned" | "create-with-pci":
            await users.create_pinned("PCI = [ CLASS = 0200 ]\n" if "pci" in word else "")
        case "add-group":
            await users.administer("one.vmgroup.allocate", "NAME = app ROLE = [ NAME = web ]")
        case "pack":
            await users.pack()
        case _ if word in _TEMPLATES:
            await users.create(extra=_TEMPLATES[word])
        case "create-persistent":
            await users.create(images=(PERSISTENT_IMAGE,))
        case _ if word in _IMAGE_CALLS:
            await _IMAGE_CALLS[word](trial)
        case _:
            if vm := trial.world.judge.tables.vms.get(0):  # a fault may have prevented it
                await users.act(vm, word)
