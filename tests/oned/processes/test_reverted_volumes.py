"""Three real servers whose volumes go back in time, with a stand-in for their EndpointSlice."""

import asyncio
import base64
import json
import time
from pathlib import Path

import pytest
from aiohttp import web

from lab.zonelab.volumes import Snapshot
from lab.zonelab.zone import Zone
from oned.cli.client import Client
from oned.leader_hooks.endpoint_slice import TERM_ANNOTATION
from oned.server import original_probe
from oned.storage.archive.files import Archive

pytestmark = [pytest.mark.integration, pytest.mark.timeout(500)]

AS_IN_A_POD = """
import functools, os, pathlib
from oned.leader_hooks.kubernetes import KubernetesHook as Hook
os.environ["ONED_POD_IP"] = "127.0.0.1"
Hook.__init__ = functools.partialmethod(
    Hook.__init__, directory=pathlib.Path(__file__).parent, url={url!r}
)
"""


class Namespace:
    """A zone, its EndpointSlice, its ServiceAccount and its archive."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.archive = directory / "archive"
        self.archive.mkdir()
        self.zone = Zone(directory / "zone")
        self.slice = {"metadata": {"annotations": {}}}
        (directory / "namespace").write_text("one")
        self.create_account("first")

    def create_account(self, uid: str) -> None:
        claims = json.dumps({"kubernetes.io": {"serviceaccount": {"uid": uid}}})
        payload = base64.urlsafe_b64encode(claims.encode()).decode().rstrip("=")
        (self.directory / "token").write_text(f"header.{payload}.signature")

    def configure(self, local) -> None:
        for server in local.servers.values():
            with server.config.path.open("a") as file:
                file.write('\nRAFT_LEADER_HOOK=[COMMAND=kubernetes,ARGUMENTS="leader zone"]\n')
                file.write(f'ARCHIVE=[LOCATION="{self.archive}",INTERVAL=1]\n')

    async def serve_slice(self, request):
        if request.method == "PUT" and "dryRun" not in request.query:
            self.slice = await request.json()
        return web.json_response(self.slice)

    async def call(self, method, *arguments):
        client = Client(self.zone.endpoints()[await self.zone.leader()], self.zone.session)
        return await asyncio.to_thread(client.call, f"one.{method}", *arguments)

    async def create_vm(self, name: str) -> int:
        return await self.call("vm.allocate", f"NAME={name} CPU=1 MEMORY=16", True)

    async def stop(self) -> None:
        """Stop the leader last, so that the term stays."""
        leader = await self.zone.leader()
        for name in sorted(self.zone.names, key=lambda name: name == leader):
            await self.zone.stop(name)

    async def start(self) -> int:
        """Start all servers, and return how many new histories the active zone has had."""
        await self.zone.heal()
        await self.zone.converged()
        status = await self.wait_for(lambda status: status["activation"] == "active")
        history = (await original_probe.ask(self.zone.endpoints()[status["name"]]))["history"]
        assert history.endswith(status["last_revert"])
        assert bool(status["last_revert"]) == ("." in history)
        self.slice["metadata"]["annotations"][TERM_ANNOTATION] = str(status["term"])  # the operator
        return history.count(".")

    async def wait_for(self, condition):
        deadline = time.monotonic() + 90
        while True:
            leader = await self.zone.leader()
            if (status := leader and await self.zone.status(leader)) and condition(status):
                return status
            assert time.monotonic() < deadline, status
            await asyncio.sleep(0.2)

    def is_archived(self, status) -> bool:
        histories = Archive(str(self.archive)).histories()
        own = [history for history in histories if status["last_revert"] in str(history.name)]
        return any(run.end.at == status["applied"] for history in own for run in history.windows)


@pytest.fixture
async def namespace(tmp_path, monkeypatch):
    namespace = Namespace(tmp_path)
    runner = web.ServerRunner(web.Server(namespace.serve_slice))
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", 0).start()
    url = f"http://127.0.0.1:{runner.addresses[0][1]}"
    (tmp_path / "sitecustomize.py").write_text(AS_IN_A_POD.format(url=url))
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    try:
        await namespace.zone.found(3, namespace.configure)
        await namespace.call("host.allocate", "node", "dummy", "dummy", -1)
        yield namespace
    finally:
        await namespace.zone.close()
        await runner.cleanup()
    for server in namespace.zone.local.servers.values():
        assert "Traceback" not in server.log.read_text()


async def test_only_a_loss_begins_a_history_and_only_once(namespace):
    zone, snapshots = namespace.zone, []
    for name in zone.names:  # at three instants
        snapshots.append(Snapshot(zone, name))
        await namespace.call("group.allocate", f"after-{name}")
    lost = await namespace.create_vm("latecomer")
    await namespace.wait_for(namespace.is_archived)

    await namespace.stop()
    for snapshot in snapshots:
        snapshot.revert()
    await zone.start(zone.names[1])
    await zone.start(zone.names[2])
    await namespace.wait_for(lambda status: status["serving"])
    assert await namespace.create_vm("at-once") > lost + 1000
    assert await namespace.start() == 1  # The third server missed the entry, and keeps its data.
    assert not list(zone.local.directory.glob("*/var/one.db.*-*"))
    assert "<NAME>latecomer</NAME><KIND>later</KIND>" in await namespace.call("zone.differences", 0)
    assert "reverted volumes" in await namespace.call("zone.audit", "0", -1, "zone", 0)
    await namespace.wait_for(namespace.is_archived)
    assert [name.branch for name in Archive(str(namespace.archive)).names()] == [0, 0]

    minority = Snapshot(zone, zone.names[0])
    await namespace.create_vm("kept")
    await zone.converged()
    await namespace.stop()
    minority.revert()
    assert await namespace.start() == 1


async def test_a_restored_namespace_is_recognized_although_its_slice_went_back_too(namespace):
    zone = namespace.zone
    namespace.create_account("replaced while the zone runs")
    await zone.kill(await zone.leader())
    assert await namespace.start() == 0
    await namespace.create_vm("kept")
    await zone.converged()
    saved, snapshots = namespace.slice, [Snapshot(zone, name) for name in zone.names]
    await namespace.stop()
    assert await namespace.start() == 0

    await namespace.stop()
    for snapshot in snapshots:
        snapshot.revert()
    namespace.slice = saved
    namespace.create_account("restored")
    assert await namespace.start() == 1
