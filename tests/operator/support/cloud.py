"""The model of Kubernetes, with a zone whose objects are those of real servers.

The real ``FixtureReconciler`` runs against it, and calls ``oned`` with the real client. Only the
servers' pods and reports come from the model, whose clock a test can advance.
"""

import asyncio
import base64
import contextlib
import pickle
from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import dataclass, field, replace
from datetime import timedelta
from typing import Any
from xml.etree import ElementTree as ET

from lab.operatorlab.fixtures import build_specs
from oned.cli.client import Client
from onezone_operator import naming
from onezone_operator.config import Allowed, Settings
from onezone_operator.handlers.fixtures import FixtureReconciler
from onezone_operator.handlers.tenants import TenantReconciler
from onezone_operator.models.base import timestamp
from onezone_operator.models.fixture_kinds import FIXTURES
from onezone_operator.zone import ApiAddress, ZoneClient
from tests.oned.processes.local_zone import LocalZone
from tests.operator.support.cluster import NAMESPACE, ZONE, CutOffError
from tests.operator.support.convergence import prepare
from tests.operator.support.operations import Operation
from tests.operator.support.world import World

PASSES_MAX = 600
FILTERED = ("vn", "image", "template", "secgroup")

Send = Callable[[], Awaitable[Any]]


class LocalClient(ZoneClient):
    """Calls a local server instead of a pod."""

    endpoint = ""

    async def _request(self, verb: str, _: str, **options: Any) -> Any:
        return await super()._request(verb, self.endpoint, **options)


async def undisturbed(_: str, send: Send) -> Any:
    return await send()


@dataclass
class CloudWorld(World):
    """``intercept`` gets each call that writes to the zone, with its method."""

    allowed: Allowed = field(default_factory=Allowed.everything)
    events: list[tuple[str, str, str]] = field(default_factory=list)
    """The resource, the reason and the message."""
    methods: list[str] = field(default_factory=list)
    reported: dict[str, Any] = field(default_factory=dict)
    """Replaces fields of the servers' reports."""
    intercept: Callable[[str, Send], Awaitable[Any]] = undisturbed
    killed_after: int | None = None
    """The number of the write whose answer the operator does not live to see."""
    client: Any = None
    admin: Any = None
    operator: FixtureReconciler | None = None
    tenants: TenantReconciler | None = None

    # What the operator calls

    async def call(self, address: ApiAddress, method: str, *parameters: Any) -> Any:
        is_write = ".info" not in method
        self._begin(f"{'call' if is_write else 'read'} {method}", writes=is_write)
        self.methods.append(method)
        intercept = self.intercept if is_write else undisturbed
        answer = await intercept(method, lambda: self.client.call(address, method, *parameters))
        self._end()
        return answer

    def _end(self) -> None:
        if self.calls == self.killed_after and not self.cuts:
            self._cut()

    async def read_reports(self, addresses: dict[str, str]) -> dict[str, Any]:
        reports = await super().read_reports(addresses)
        return {name: replace(each, **self.reported) for name, each in reports.items()}

    async def create(self, manifest: dict[str, Any], *, manager: str) -> dict[str, Any]:
        if manifest["kind"] == "Event":
            about = manifest["involvedObject"]
            self.events.append((about["name"], manifest["reason"], manifest["message"]))
        return await super().create(manifest, manager=manager)

    def touch(self, live: dict[str, Any], *, spec: bool = True) -> None:
        """A finalizer is no change of the spec, and the last one takes its resource with it."""
        kind, metadata = live.get("kind"), live["metadata"]
        super().touch(live, spec=spec and kind not in FIXTURES)
        if kind in FIXTURES and "deletionTimestamp" in metadata and not metadata.get("finalizers"):
            del self.objects[kind, metadata["name"]]

    # What users do

    def set(self, kind: str, resource: str, /, **spec: Any) -> None:
        """Create a fixture, or change fields of its spec."""
        if (live := self.objects.get((kind, resource))) is None:
            content = {"kind": kind, "spec": {"zoneRef": {"name": ZONE}, **spec}}
            self.put(
                kind, resource, content | {"metadata": {"creationTimestamp": timestamp(self.now)}}
            )
            self.now += timedelta(seconds=1)
        else:
            live["spec"] = live["spec"] | spec
            live["metadata"]["generation"] += 1
            self.touch(live)

    def remove(self, kind: str, name: str) -> None:
        live = self.objects[kind, name]
        live["metadata"]["deletionTimestamp"] = timestamp(self.now)
        self.touch(live)

    def unset(self, kind: str, name: str, *fields: str) -> None:
        """Remove fields from a fixture's spec."""
        live = self.objects[kind, name]
        live["spec"] = {key: it for key, it in live["spec"].items() if key not in fields}
        self.set(kind, name)

    def confirm(self, kind: str, name: str) -> None:
        """Set the annotation with which a fixture's message ends."""
        key, value = self.status(kind, name)["message"].split()[-1].split("=")
        live = self.objects[kind, name]
        live["metadata"]["annotations"] = {key: value}
        self.touch(live)

    def set_secret(self, name: str, /, **values: str | bytes) -> None:
        raw = {key: it.encode() if isinstance(it, str) else it for key, it in values.items()}
        data = {key: base64.b64encode(it).decode() for key, it in raw.items()}
        if (live := self.objects.get(("Secret", name))) is None:
            self.put("Secret", name, {"data": data})
        else:
            live["data"] |= data

    def one(self, method: str, *parameters: Any) -> Any:
        """Call the zone as an administrator."""
        return self.admin.call(f"one.{method}", *parameters)

    # What they see

    def info(self, noun: str, oid: int) -> ET.Element:
        return ET.fromstring(self.one(f"{noun}.info", oid))

    def named(self, noun: str, name: str) -> list[int]:
        pool = ET.fromstring(self.one(f"{noun}pool.info", *(-2, -1, -1) * (noun in FILTERED)))
        return [int(each.findtext("ID")) for each in pool if each.findtext("NAME") == name]

    def status(self, kind: str, name: str) -> dict[str, Any]:
        return self.objects[kind, name].get("status") or {}

    def oid(self, kind: str, name: str) -> int:
        return self.status(kind, name)["id"]

    def standing(self, kind: str, name: str) -> tuple[str, str]:
        """The true one of Reconciled, Reconciling and Stalled, with its reason."""
        status = self.status(kind, name)
        if status.get("observedGeneration") != self.objects[kind, name]["metadata"]["generation"]:
            return "Unobserved", ""
        true = [each for each in status["conditions"] if each["status"] == "True"]
        assert [it["type"] for it in true] in (
            ["Ready", "Reconciled"],
            ["Reconciling"],
            ["Stalled"],
        )
        return true[-1]["type"], true[-1]["reason"]

    def fixtures(self) -> list[tuple[str, str]]:
        return [key for key in self.objects if key[0] in FIXTURES]

    def reasons(self, name: str) -> list[str]:
        return [reason for about, reason, _ in self.events if about == name]

    @property
    def zone_writes(self) -> list[str]:
        return [each for each in self.methods if ".info" not in each]

    # The operator

    async def run_fixtures(self, passes: int = 1, seconds: float = 2) -> None:
        """Reconcile. A new operator replaces one that was killed."""
        for _ in range(passes):
            if self.operator is None:
                settings = Settings(oned_image="oned:1", allowed=self.allowed)
                self.operator = FixtureReconciler(self, self, settings, lambda: self.now)
            if self.tenants is None or self.tenants.fixtures is not self.operator:
                self.tenants = TenantReconciler(self.operator)
            try:
                await self.operator.run_pass(NAMESPACE, ZONE)
                await self.tenants.run_pass(NAMESPACE)
            except CutOffError:
                self.operator, self.is_dead = None, False
            self.now += timedelta(seconds=seconds)

    async def until(self, condition: Callable[[], object], seconds: float = 2) -> None:
        for number in range(PASSES_MAX):
            await self.run_fixtures(seconds=seconds)
            if condition():
                return
            await asyncio.sleep(min(number / 500, 0.1))
        raise AssertionError({key: self.status(*key).get("message") for key in self.fixtures()})

    async def until_in_sync(self, seconds: float = 2) -> None:
        """Reconcile until all fixtures are ready, and a reconciliation writes nothing."""
        calls = -1

        def is_at_rest() -> bool:
            nonlocal calls
            before, calls = calls, self.calls
            ready = (self.standing(*key)[0] == "Reconciled" for key in self.fixtures())
            going = ("deletionTimestamp" in self.objects[it]["metadata"] for it in self.fixtures())
            return before == calls and all(ready) and not any(going)

        await self.until(is_at_rest, seconds)

    async def until_reason(self, kind: str, name: str, standing: str, reason: str) -> str:
        """Reconcile until a fixture has this standing, and return its message."""
        await self.until(lambda: self.standing(kind, name) == (standing, reason))
        return self.status(kind, name)["message"]


_settled: list[bytes] = []


async def settled_world(session: str) -> CloudWorld:
    """A cluster with a ready OneZone and no fixtures. It has no client yet."""
    if not _settled:
        _settled.append(await prepare(Operation("rest", 1, lambda _: None), kind=CloudWorld))
    world: CloudWorld = pickle.loads(_settled[0])
    world.set_secret(naming.auth_secret_name(ZONE), one_auth=session)
    return world


@contextlib.asynccontextmanager
async def cloud_world(zone: LocalZone) -> AsyncIterator[CloudWorld]:
    """Such a cluster, whose servers are those of ``zone``."""
    world = await settled_world(zone.session)
    async with LocalClient(status_seconds=10, call_seconds=60) as world.client:
        world.client.endpoint = zone.leader()["endpoint"]
        world.admin = Client(world.client.endpoint, zone.session, 60)
        yield world


def declare_cloud(world: CloudWorld, name: str, **common: Any) -> None:
    for kind, spec in build_specs(name).items():
        world.set(kind, name, **spec, **common)
    world.set_secret(f"onezone-{name}", password=f"secret-of-{name}\n")


NOUNS = {kind: kind[3:].lower() for kind in FIXTURES if kind != "OneVM"}
NOUNS |= {"OneNetwork": "vn", "OneSecurityGroup": "secgroup"}
