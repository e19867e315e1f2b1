"""Users who believe the tables, before and after a restore."""

import asyncio
import random

from proof.linearizability import Outcome
from proof.sim.cloud.catalogue import VERBS
from proof.sim.cloud.declarations import OS_IMAGE, PERSISTENT_IMAGE
from proof.sim.cloud.restores.guests import Consent, disk_name
from proof.sim.cloud.restores.world import RestoreWorld
from proof.sim.cloud.tables import Vm, image_state, is_backup
from proof.sim.cloud.users import Users

VMS_MAX = 5

_STOPPING = {
    "poweroff": 1,
    "poweroff-hard": 2,
    "suspend": 1,
    "stop": 1,
    "undeploy-hard": 2,
    "migrate": 2,
    "migrate-poweroff": 1,
    "migrate-disks": 1,
    "terminate": 1,
    "terminate-hard": 1,
}
WEIGHTS = {
    **_STOPPING,
    "release": 9,
    "resume": 9,
    "deploy-elsewhere": 6,
    "live-migrate": 4,
    "live-migrate-disks": 1,
    "disk-attach": 3,
    "disk-attach-persistent": 3,
    "disk-detach": 1,
    "disk-resize": 1,
    "nic-attach": 2,
    "nic-detach": 1,
    "alias-attach": 1,
    "grow": 1,
    "sg-detach": 1,
    "disk-snapshot-create": 2,
    "disk-snapshot-delete": 1,
    "disk-snapshot-revert": 2,
    "snapshot-create": 1,
    "snapshot-delete": 1,
    "disk-saveas": 1,
    "backup": 4,
    "restore": 2,
}
"""How often users choose each verb."""


def _given_up(vm: Vm, verb: str) -> frozenset[str]:
    """Return the disks whose data a verb discards. Nobody gives up one that the tables lack."""
    if verb in ("disk-snapshot-revert", "restore"):
        return frozenset(disk_name(vm, disk) for disk in vm.disks)
    removed = {"terminate": vm.disks, "terminate-hard": vm.disks, "disk-detach": vm.disks[-1:]}
    return frozenset(
        disk_name(vm, disk) for disk in removed.get(verb, ()) if "PERSISTENT" not in disk
    )


class People:
    """Makes the users' calls, and tells the judge what each one consents to."""

    def __init__(self, world: RestoreWorld, users: Users) -> None:
        self._world = world
        self._judge = world.judge
        self._users = users
        self._in_call: set[str] = set()

    async def work(self, chance: random.Random, seconds: float) -> None:
        """Make random calls, also for VMs that are locked."""
        end = self._world.agenda.now + seconds
        while self._world.agenda.now < end:
            vms = self._judge.tables.live_vms
            idle = [
                vm
                for vm in vms
                if vm.name not in self._in_call and not self._judge.is_in_operation(vm)
            ]
            if chance.random() < 0.05:
                await self._users.create_image(empty=chance.random() < 0.7)
            elif chance.random() < 0.04:
                await self._delete_image(chance)
            elif len(vms) < VMS_MAX and chance.random() < 0.5 / (1 + len(vms)):
                await self._create(chance)
            elif idle:
                vm = chance.choice(idle)
                if verbs := [verb for verb in WEIGHTS if vm.state in VERBS[verb].states]:
                    await self.act(vm, *chance.choices(verbs, [WEIGHTS[verb] for verb in verbs]))
            await asyncio.sleep(0.5 * chance.random())

    async def act(self, vm: Vm, verb: str) -> Outcome:
        consent, history = (
            Consent(vm.name, verb in _STOPPING, _given_up(vm, verb)),
            self._world.restores,
        )
        self._judge.guests.consents.append(consent)
        self._in_call.add(vm.name)
        outcome = await self._users.act(vm, verb)
        self._in_call.discard(vm.name)
        consent.is_tracked = outcome is Outcome.OK and history == self._world.restores
        if outcome is Outcome.FAILED:
            self._judge.guests.consents.remove(consent)
        return outcome

    async def _delete_image(self, chance: random.Random) -> None:
        """Delete an image that the tables show as unused. Its owner may be wrong about that."""
        guests = self._judge.guests
        oid, image = chance.choice(list(self._judge.tables.images.items()))
        if oid > PERSISTENT_IMAGE and image_state(image) == "READY":
            if not guests.is_open(name := image.findtext("NAME", "")):
                guests.last_writes.pop(name, None)
            await self._users.delete_image(oid)

    async def _create(self, chance: random.Random) -> None:
        free = [
            oid
            for oid, image in self._judge.tables.images.items()
            if image_state(image) in ("READY", "USED") and not is_backup(image)
        ]
        await self._users.create(
            images=tuple(sorted({OS_IMAGE, chance.choice([OS_IMAGE, *free])})),
            cpu=0.5,
            hold=chance.random() < 0.15,
            as_admin=chance.random() < 0.25,
        )
