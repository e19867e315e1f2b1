"""One seed: applies commits as a GitOps tool does, kills the operator, and restores the zone."""

import json
import random
import re
from datetime import timedelta
from typing import Any

from onezone_operator import naming
from onezone_operator.errors import ZoneUnreachable
from onezone_operator.zone import ZoneClient
from tests.operator.support.cloud import CloudWorld, Send
from tests.operator.support.cluster import ZONE
from tests.operator.support.edits.manifests import (
    PASSWORDS,
    SHAPES,
    TENANT,
    Repository,
    references,
)
from tests.operator.support.edits.oracle import Census
from tests.operator.support.edits.zone import SimulatedZone
from tests.operator.support.vms import Owner

QUIET_SECONDS = 75
"""Longer than any wait of the operator that ends by itself."""
SETTLE_PASSES_MAX = 60

Key = tuple[str, str]


class Violation(AssertionError):
    """Its first line names the broken rule."""


class SimulatedClient(ZoneClient):
    zone: SimulatedZone

    async def _request(self, *_: str, data: bytes, **__: Any) -> Any:
        return self.zone.post(data)


class Run:
    """The state of one seed.

    Attributes:
        ids: of the objects that were declared ever since they were seen.
        strays: objects that may have outlived their resources, and with them the record of what
            was applied. Only their declared fields are checked.
        departed: the objects that became strays since the backup, or were strays then.
    """

    def __init__(self, seed: int, world: CloudWorld, zone: SimulatedZone) -> None:
        self.world, self.zone, self.chance = world, zone, random.Random(seed)
        self.git = Repository(seed)
        self.ids: dict[str, int] = {}
        self.strays, self.departed = set[str](), set[str]()
        self.restarts: dict[str, str] = {}
        self.story, self.restores = [f"seed {seed}"], 0
        self.loss_rate = 0.0
        world.intercept = self._lose
        for name in PASSWORDS:
            world.set_secret(name, password=name)
        Owner(world, TENANT)
        zone.wait(5)
        self.backup = zone.back_up()

    async def live(self, edits: int) -> None:
        await self._settle()
        if self.chance.random() < 0.5:
            self._back_up()
        for _ in range(edits):
            commit, said = self.git.edit()
            if self.git.must_settle_before(commit):
                await self._settle()
            self.git.push(commit)
            self._note(said)
            await self._disturb()
            roll = self.chance.random()
            if roll < 0.15:
                await self._settle()
            elif roll < 0.27:
                self._back_up()
            elif roll < 0.35:
                self._restore()
        await self._settle()

    def _note(self, text: str) -> None:
        self.story.append(f"{self.world.now:%T} {text}")

    def _fail(self, text: str) -> None:
        statuses = (
            f"{key} {self._is_going(key) * 'deleted '}{self.world.status(*key).get('message')}"
            for key in self.world.fixtures()
        )
        raise Violation("\n".join((text, *self.story, *statuses)))

    # The GitOps tool and its user

    def _is_going(self, key: Key) -> bool:
        return "deletionTimestamp" in self.world.objects[key]["metadata"]

    def _resources(self, name: str) -> list[Key]:
        objects = self.world.objects
        return [key for key in self.world.fixtures() if objects[key]["spec"]["name"] == name]

    def _apply(self) -> None:
        for key, spec in self.git.render().items():
            if token := self.restarts.get(spec["name"]):
                spec["allowRestart"] = token
            if (live := self.world.objects.get(key)) is not None:
                if live["spec"] == (spec := spec | {"zoneRef": {"name": ZONE}}):
                    continue
                live["spec"] = {}
            self.world.set(*key, **json.loads(json.dumps(spec)))

    def _prune(self) -> None:
        """A successor that is itself being deleted cannot be applied, so its turn comes later."""
        world, head = self.world, self.git.head
        for key in world.fixtures():
            name = world.objects[key]["spec"]["name"]
            heir = (key[0], head[name].resource) if name in head else None
            if key == heir or self._is_going(key):
                continue
            if heir in world.objects and self._is_going(heir):
                continue
            if heir is None or self.git.policies[name]["deletionPolicy"] == "Keep":
                self.strays.add(name)
                self.departed.add(name)
            world.remove(*key)
        self.ids = {name: oid for name, oid in self.ids.items() if self._is_declared(name)}

    def _is_declared(self, name: str) -> bool:
        """Kubernetes shows no trace of a manifest that is applied onto a terminating resource."""
        if name not in self.git.head:
            return False
        key, resources = (SHAPES[name].kind, self.git.head[name].resource), self._resources(name)
        return key not in resources or not all(map(self._is_going, resources))

    def _follow_advice(self) -> None:
        for key in self.world.fixtures():
            status, name = self.world.status(*key), self.world.objects[key]["spec"]["name"]
            reason = self.world.standing(*key)[1]
            if reason == "Restored":
                self._note(f"confirm {key[1]}")
                self.world.confirm(*key)
            elif reason == "RestartRequired":
                self.restarts[name] = re.findall(r"allowRestart to (\w+)", status["message"])[0]
            elif "spec.adopt" in status.get("message", "") and not self.git.policies[name]["adopt"]:
                self._note(f"adopt {name}")
                self.git.policies[name]["adopt"] = True

    # Faults

    async def _lose(self, method: str, send: Send) -> Any:
        """Lose a call or its answer, or kill the operator before it can record the effect."""
        if self.chance.random() >= self.loss_rate:
            return await send()
        fault = self.chance.choice(["dropped", "unanswered", "killed", "killed"])
        self._note(f"{fault} {method}")
        if fault != "dropped":
            await send()
        if fault == "killed":
            self.world._cut()
        raise ZoneUnreachable("no answer")

    async def _disturb(self) -> None:
        world, chance = self.world, self.chance
        self.loss_rate = chance.choice([0, 0.1, 0.4])
        first, second = chance.sample([self._apply, self._prune], 2)
        first()
        for _ in range(chance.randrange(3)):
            await self._pass(1)
        second()
        for _ in range(chance.choice([0, 1, 1, 2, 4])):
            if chance.random() < 0.3:
                world.cuts, world.killed_after = 0, world.calls + chance.randint(1, 6)
            await self._pass(chance.choice([1, 2, 30]))
            self._apply()
            self._prune()
        if chance.random() < 0.1:
            self._note("down")
            world.operator, world.now = None, world.now + timedelta(minutes=10)
        self.loss_rate, world.killed_after = 0, None
        self._check_objects(Census(world.one))

    def _back_up(self) -> None:
        self._note("backup")
        self.backup, self.departed = self.zone.back_up(), set(self.strays)

    def _restore(self) -> None:
        self._note("restore")
        self.restores += 1
        self.zone.restore(self.backup)
        settings = self.world.objects["ConfigMap", naming.config_map_name(ZONE)]["data"]
        request = {"id": f"restore-{self.restores}", "server": ""}
        settings[naming.FORCED_BOOTSTRAP_KEY] = json.dumps(request)
        self.strays |= self.departed
        census = Census(self.world.one)
        self.ids = {name: oid for name, oid in self.ids.items() if oid in census.named(name)}

    async def _pass(self, seconds: float) -> None:
        await self.world.run_fixtures(seconds=seconds)
        self.zone.wait(min(seconds, 3))

    async def _settle(self) -> None:
        self._note("settle")
        world, quiet = self.world, 0
        for _ in range(SETTLE_PASSES_MAX):
            self._follow_advice()
            self._apply()
            self._prune()
            before, seconds = self._progress(), 4 + 2 * quiet
            await self._pass(seconds)
            quiet = quiet + seconds if before == self._progress() else 0
            if quiet > 2 * QUIET_SECONDS:
                break
        else:
            self._fail(f"the operator never rests: {world.zone_writes[-5:]}")
        self.git.note_settled()
        census = Census(world.one)
        self._check_objects(census)
        for name in SHAPES:
            self._check_end(census, name)

    def _progress(self) -> object:
        """Retries of a refused call are no progress."""
        world = self.world
        statuses = [(key, world.standing(*key), world.status(*key)) for key in world.fixtures()]
        return len(world.events), [(*each[:2], each[2].get("message")) for each in statuses]

    # The rules

    def _check_objects(self, census: Census) -> None:
        for name in SHAPES:
            found, resources = census.named(name), self._resources(name)
            owners = {each.findtext("UID") for each in found.values()}
            if len(found) > (len(owners) if name in self.strays else 1):
                self._fail(f"nothing is created twice: {name} has the IDs {list(found)}")
            if name in self.ids and (self.ids[name] not in found):
                self._fail(f"nothing that stays declared is lost: {name}, ID {self.ids[name]}")
            if not found and not resources:
                self.strays.discard(name)
            if name in self.git.head and len(resources) == 1 and not self._is_going(resources[0]):
                oid = self.world.status(*resources[0]).get("id")
                if oid in found and not census.is_dying(name, oid):
                    self.ids.setdefault(name, oid)

    def _check_end(self, census: Census, name: str) -> None:
        resources, policies = self._resources(name), self.git.policies[name]
        may_stay = resources or self.restores or policies["deletionPolicy"] == "Keep"
        if census.named(name) and not may_stay:
            self._fail(f"a deleted object is gone: {name}")
        for key in resources:
            (standing, reason), status = self.world.standing(*key), self.world.status(*key)
            if standing != "Reconciled" or self._is_going(key):
                if not status.get("message") or not self._is_excused(census, name, key, reason):
                    self._fail(f"only a true cause keeps a fixture waiting: {key[1]} {reason}")
            elif key[1] == self.git.head[name].resource:
                if status["id"] != self.ids.get(name, status["id"]):
                    self._fail(f"a fixture keeps its object: {name}, ID {self.ids[name]}")
                if status["id"] not in census.named(name):
                    self._fail(f"Reconciled means in force: {name} does not exist")
                left = None if name in self.strays else status.get("left") or []
                fields, prune = self.git.head[name].fields, policies["prune"]
                for each in census.differences(name, status["id"], fields, left, prune=prune):
                    self._fail(f"Reconciled means in force: {name}: {each}")

    def _is_excused(self, census: Census, name: str, key: Key, reason: str) -> bool:
        if self._is_going(key):
            return reason == "InUse" and (census.is_used(name) or len(self._resources(name)) > 1)
        if reason == "Conflict":
            return any(self._is_going(each) for each in self._resources(name))
        if key[1] != self.git.head[name].resource:
            return True  # It is about to be pruned.
        fields = self.git.head[name].fields
        is_missing = any(not self._is_usable(census, each) for each in references(fields))
        is_outsider = not set(fields.get("admins", ())) <= set(census.members(name))
        return reason == "Waiting" and (is_missing or is_outsider or census.is_on_hold(name))

    def _is_usable(self, census: Census, name: str) -> bool:
        if name not in self.git.head:
            return False
        status = self.world.status(SHAPES[name].kind, self.git.head[name].resource)
        return status.get("id") in census.named(name)
