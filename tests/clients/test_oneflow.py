"""OpenNebula's OneFlow, unmodified, beside three real servers whose leader dies.

It is set up as the guide says: ``onezone configure`` and ``oned while-leading`` on each server.
``ONEFLOW_DIR`` names a directory with ``etc/oneflow-server.conf`` and ``lib``, which is laid out as
``/usr/lib/one`` in docs/how-to/sunstone.md.
"""

import asyncio
import base64
import os
import re
import shutil
import subprocess
import sys
import xmlrpc.client
from contextlib import suppress
from pathlib import Path

import aiohttp
import pytest
from lxml import etree

from lab.processes import free_ports
from lab.zonelab.zone import Zone

INSTALLED = os.environ.get("ONEFLOW_DIR", "")

pytestmark = [
    pytest.mark.integration,
    pytest.mark.timeout(600),
    pytest.mark.skipif(not INSTALLED, reason="ONEFLOW_DIR does not name OpenNebula's OneFlow"),
]

DEPLOYING, RUNNING, WARNING, SCALING = 1, 2, 4, 8
TENANT = "alice:a-secret"


class FrontEnds:
    """A zone with a OneFlow beside each server. They share one port, as at a floating IP."""

    def __init__(self, directory):
        self.zone, self._directory = Zone(directory / "zone"), directory
        self.port, self._supervisors = free_ports(1)[0], []

    async def start(self):
        await self.zone.found(3)
        for name, port in zip(self.zone.names, free_ports(3), strict=True):
            await self.zone.stop(name)
            with self.zone.local.servers[name].config.path.open("a") as file:
                file.write(f'\nHM_MAD = [ ARGUMENTS = "-p {port}" ]\n')
            await self.zone.start(name)
            await self.zone.converged()
        for name in self.zone.names:
            await asyncio.to_thread(self._start_oneflow, name)

    def _start_oneflow(self, name):
        server, location = self.zone.local.servers[name], self._directory / name
        (location / "var").mkdir(parents=True)
        (location / "lib").symlink_to(Path(INSTALLED, "lib").absolute())
        shutil.copytree(Path(INSTALLED, "etc"), location / "etc")
        settings = location / "etc" / "oneflow-server.conf"
        # A dummy VM may run before OneFlow has subscribed. It then looks again after wait_timeout.
        own = {":host": "127.0.0.1", ":port": self.port, ":wait_timeout": 3}
        own |= {":default_cooldown": 1, ":autoscaler_interval": 2}
        text = re.sub(rf"(?m)^({'|'.join(own)}):.*", "", settings.read_text())
        settings.write_text(text + "".join(f"\n{key}: {value}" for key, value in own.items()))
        environment = os.environ | {
            "ONE_LOCATION": str(location),
            "ONE_AUTH": str(self.zone.local.auth_file),
            "ONE_XMLRPC": server.endpoint,
            "RUBYLIB": str(location / "lib" / "ruby"),
        }
        programs, config = Path(sys.executable).parent, ("--config", server.config.path)
        subprocess.run(
            [programs / "onezone", "configure", "oneflow", *config], env=environment, check=True
        )
        oneflow = ("ruby", location / "lib" / "oneflow" / "oneflow-server.rb")
        with (location / "output").open("w") as output:
            self._supervisors.append(
                subprocess.Popen(
                    [programs / "oned", "while-leading", *config, *oneflow],
                    env=environment,
                    stdout=output,
                    stderr=output,
                )
            )

    async def close(self):
        for each in self._supervisors:
            each.terminate()
            await asyncio.to_thread(each.wait, 30)
        await self.zone.close()

    async def until(self, check):
        async with asyncio.timeout(120):
            while True:
                # A second OneFlow would find the port taken, and end its supervisor.
                assert [each.poll() for each in self._supervisors] == [None] * 3
                with suppress(aiohttp.ClientConnectionError):
                    if found := await check():
                        return found
                await asyncio.sleep(0.3)

    async def call(self, method, *arguments, session=None):
        endpoint = self.zone.endpoints()[await self.until(self.zone.leader)]
        with xmlrpc.client.ServerProxy(endpoint) as proxy:
            function = getattr(proxy, f"one.{method}")
            good, answer, *_ = await asyncio.to_thread(
                function, session or self.zone.session, *arguments
            )
        assert good, answer
        return answer

    async def flow(self, verb, path, body=None):
        url = f"http://127.0.0.1:{self.port}/{path}"
        headers = {"Authorization": f"Basic {base64.b64encode(TENANT.encode()).decode()}"}
        async with aiohttp.request(verb, url, json=body, headers=headers) as answer:
            assert answer.ok, await answer.text()
            return await answer.json(content_type=None)

    async def kill_leader(self):
        """Return once another server leads. OneFlow starts there some seconds later."""
        assert await self.zone.is_whole(60)
        leader = await self.until(self.zone.leader)
        await self.zone.kill(leader)
        await self.until(self.zone.leader)
        await self.zone.start(leader)


@pytest.fixture
async def front_ends(tmp_path):
    started = FrontEnds(tmp_path)
    try:
        await started.start()
        yield started
    finally:
        await started.close()


async def test_a_service_of_two_roles_runs_and_scales_while_leaders_die(front_ends):
    call, flow, until = front_ends.call, front_ends.flow, front_ends.until
    await call("host.allocate", "node", "dummy", "dummy", -1)
    await call("user.allocate", *TENANT.split(":"), "core", [])
    template = await call("template.allocate", "NAME=small CPU=0.1 MEMORY=64", session=TENANT)
    role = {"type": "vm", "template_id": template, "cardinality": 1}
    policy = {"type": "CARDINALITY", "adjust": 4, "expression": "LOAD > 5"}
    web = {"name": "web", "parents": ["db"], "min_vms": 1, "max_vms": 4}
    definition = {
        "name": "shop",
        "deployment": "straight",
        "ready_status_gate": True,
        "roles": [role | {"name": "db"}, role | web | {"elasticity_policies": [policy]}],
    }
    created = await until(lambda: flow("POST", "service_template", definition))
    action = {"action": {"perform": "instantiate"}}
    created = await flow("POST", f"service_template/{created['DOCUMENT']['ID']}/action", action)
    service = f"service/{created['DOCUMENT']['ID']}"

    async def reaches(state, **sizes):
        async def check():
            body = (await flow("GET", service))["DOCUMENT"]["TEMPLATE"]["BODY"]
            roles = {it["name"]: [vm["deploy_id"] for vm in it["nodes"]] for it in body["roles"]}
            has_sizes = {name: len(vms) for name, vms in roles.items()} == sizes
            return body["state"] == state and has_sizes and roles

        return await until(check)

    async def report(vms, text="READY=YES"):
        for vm in vms:
            await call("vm.update", vm, text, 1)

    async def living_vms():
        pool = etree.fromstring(await call("vmpool.info", -2, -1, -1, -1))
        assert set(pool.xpath("VM/UNAME/text()")) <= {"alice"}
        return sorted(map(int, pool.xpath("VM/ID/text()")))

    # Both reports arrive while no OneFlow runs, so their events are missed.
    roles = await reaches(DEPLOYING, db=1, web=0)
    await front_ends.kill_leader()
    await report(roles["db"])
    await report((await reaches(DEPLOYING, db=1, web=1))["web"])
    await reaches(RUNNING, db=1, web=1)

    await flow("POST", f"{service}/scale", {"role_name": "web", "cardinality": 3, "force": False})
    roles = await reaches(SCALING, db=1, web=3)
    await front_ends.kill_leader()
    await report(roles["web"])
    roles = await reaches(RUNNING, db=1, web=3)
    assert await living_vms() == sorted(roles["db"] + roles["web"])

    # OneFlow learns of these two changes only from events.
    await call("vm.action", "poweroff-hard", roles["db"][0])
    await reaches(WARNING, db=1, web=3)
    await call("vm.action", "resume", roles["db"][0])
    await reaches(RUNNING, db=1, web=3)

    await flow("POST", f"{service}/scale", {"role_name": "web", "cardinality": 2, "force": False})
    roles = await reaches(RUNNING, db=1, web=2)
    await report(roles["web"], "LOAD=9")
    await report((await reaches(SCALING, db=1, web=4))["web"])
    roles = await reaches(RUNNING, db=1, web=4)
    assert await living_vms() == sorted(roles["db"] + roles["web"])

    async def is_empty():
        return not await living_vms()

    await flow("DELETE", service)
    await until(is_empty)
