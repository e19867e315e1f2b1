"""``status``, ``report`` and ``explain`` with fixtures, whose zone is a real server."""

import json
import xmlrpc.client
import zipfile

import pytest
import yaml
from aiohttp import ClientSession, web

from onezone_operator.models.fixture_kinds import FIXTURES
from tests.oned.processes.local_zone import LocalZone
from tests.operator.support.cloud import cloud_world
from tests.operator.support.kube_server import KubeServer

pytestmark = pytest.mark.integration


class Proxy(KubeServer):
    """Passes calls of a server on to the real one, and records their methods."""

    async def _call_server(self, place, body):
        self.world.methods.append(xmlrpc.client.loads(body)[1])
        url = self.world.client.endpoint
        async with ClientSession() as session, session.post(url, data=body) as answer:
            return web.Response(body=await answer.read(), content_type="text/xml")


@pytest.fixture(scope="module")
def zone(tmp_path_factory):
    made = LocalZone(tmp_path_factory.mktemp("zone"), servers=1)
    made.up()
    yield made
    made.down()


@pytest.fixture
async def server(zone, tmp_path, unused_tcp_port_factory, monkeypatch):
    monkeypatch.chdir(tmp_path)
    async with cloud_world(zone) as world:
        server = Proxy(world)
        server.kubeconfig = await server.start(unused_tcp_port_factory(), tmp_path)
        yield server
        await server.stop()


def manifest(kind, name, **spec):
    spec = {"zoneRef": {"name": "zone"}, **spec}
    return {"kind": kind, "metadata": {"name": name}, "spec": spec}


async def test_status_names_the_fixtures_that_are_not_in_force(run, server):
    world = server.world
    assert "Fixtures" not in (await run("status", "zone")).output
    world.set("OneCluster", "fine")
    world.set("OneHost", "waits", driver="dummy", cluster="none")
    world.set("OneTemplate", "broken", attributes={"a-b": 1})
    world.set("OneGroup", "foreign", zoneRef={"name": "another"})
    await world.run_fixtures(3)
    world.set("OneGroup", "new")
    shown = await run("status", "zone")
    assert (shown.exit_code, "Fixtures: 1 of 4 reconciled, 1 stalled\n" in shown.output) == (
        0,
        True,
    )
    assert [line.split()[:4] for line in shown.output.splitlines()[-3:]] == [
        ["OneTemplate", "broken", "Stalled", "Invalid"],
        ["OneGroup", "new", "Reconciling", "NotObserved"],
        ["OneHost", "waits", "Reconciling", "Waiting"],
    ]
    assert "Stalled fixtures: 1" in (await run("status")).output
    server.forbidden = {"OneTemplate"}
    data = json.loads((await run("status", "zone", "-o", "json")).output)
    assert (data["fixtures"]["unread"], data["plannedBy"]) == (["OneTemplate"], "plugin")


async def test_a_report_has_the_fixtures_without_their_secrets(run, server, tmp_path):
    world = server.world
    world.set_secret("onezone-web", token="SECRET-in-a-log")
    reference = {"secretKeyRef": {"name": "onezone-web", "key": "token"}}
    ranges = [{"size": 1, "attributes": {"A": "SECRET"}}]
    world.set("OneTemplate", "web", attributes={"CONTEXT": {"PASSWORD": "SECRET", "T": reference}})
    world.set("OneNetwork", "lan", addressRanges=ranges)
    for name, url in (("a", "u:SECRET/@localhost/a"), ("b", "localhost/b?token=SECRET")):
        world.set("OneImage", name, datastore="none", source=f"https://{url}")
    world.objects["OneTemplate", "web"]["metadata"]["annotations"] = {"last-applied": "SECRET"}
    await world.run_fixtures(2)
    about = {"name": "lan", "uid": world.objects["OneNetwork", "lan"]["metadata"]["uid"]}
    world.put("Event", "lan.1", {"involvedObject": about, "message": "about the network"})
    server.logs["zone-0"] = b"SECRET-in-a-log\n"
    assert (await run("report", "zone", "-o", "out.zip")).exit_code == 0
    with zipfile.ZipFile(tmp_path / "out.zip") as archive:
        files = {name: archive.read(name) for name in archive.namelist()}
    assert not [name for name, content in files.items() if b"SECRET" in content]
    found = {each["metadata"]["name"]: each for each in yaml.safe_load(files["fixtures.yaml"])}
    assert found["web"]["spec"]["attributes"] == {"CONTEXT": {"PASSWORD": "***", "T": reference}}
    assert found["b"]["spec"]["source"] == "https://localhost/b"
    assert "needs ip" in found["lan"]["status"]["message"]
    assert b"about the network" in files["events.yaml"]


async def test_a_report_lacks_the_secrets_that_the_spec_names(run, server, tmp_path):
    server.world.set_secret("directory", password="SECRET-in-a-log")
    server.world.objects["OneZone", "zone"]["spec"]["ldap"] = {"secretRef": {"name": "directory"}}
    server.logs["zone-0"] = b"bound with SECRET-in-a-log\n"
    assert (await run("report", "zone", "-o", "out.zip")).exit_code == 0
    with zipfile.ZipFile(tmp_path / "out.zip") as archive:
        content = b"".join(map(archive.read, archive.namelist()))
    assert (b"bound with" in content, b"SECRET-in" in content) == (True, False)


async def test_explain_plans_fixtures_and_writes_nothing(run, server):
    world = server.world
    world.set("OneTemplate", "old", attributes={"CPU": 1})
    world.set("OneCluster", "same")
    await world.until_in_sync()
    world.one("user.allocate", "alice", "hers-word", "core", [1])
    world.set_secret("onezone-alice", username="alice", password="hers-word")
    writes = world.zone_writes
    manifests = [
        manifest("OneTemplate", "old", attributes={"CPU": 2}, permissions="640"),
        manifest("OneCluster", "same"),
        manifest("OneCluster", "new", deletionPolicy="Delete"),
        manifest("OneHost", "waits", driver="dummy", cluster="new"),
        manifest("OneCluster", "default"),
        manifest("OneTemplate", "hers", loginSecretRef={"name": "onezone-alice"}),
    ]
    text = yaml.safe_dump_all(manifests)
    answer = await run("explain", "-f", "-", "-o", "json", input=text)
    assert [(it["steps"], it["reason"]) for it in json.loads(answer.stdout)["fixtures"]] == [
        (["Set the permissions 640", "Set CPU"], None),
        ([], "InSync"),
        (["Create the cluster new"], None),
        ([], "Waiting"),
        ([], "AlreadyExists"),
        (["Create the template hers"], None),
    ]
    assert "OneTemplate old\n  1. Set the" in (await run("explain", "-f", "-", input=text)).stdout
    assert world.zone_writes == writes
    assert all("dryRun=All" in each for each in server.written)
    server.forbidden = {"Secret"}
    refused = await run("explain", "-f", "-", input=text)
    assert (refused.exit_code, "may not read: Secret" in refused.stderr) == (3, True)


async def test_explain_plans_a_fixture_whose_status_is_from_before_a_restore(run, server):
    server.world.set("OneCluster", "restored")
    await server.world.until_in_sync()
    server.world.objects["OneCluster", "restored"]["status"]["history"] = "earlier"
    answer = await run("explain", "-f", "-", input=yaml.safe_dump(manifest("OneCluster", "later")))
    assert "Create the cluster later" in answer.stdout
    assert all("dryRun=All" in each for each in server.written)


async def test_explain_tells_where_the_changes_will_stop(run, server):
    server.world.set("OneTemplate", "half", attributes={"CPU": 1})
    await server.world.until_in_sync()
    text = yaml.safe_dump(manifest("OneTemplate", "half", attributes={"CPU": 2}, owner="nobody"))
    lines = (await run("explain", "-f", "-", input=text)).stdout.splitlines()
    assert lines[1] == "  1. Set CPU"
    assert lines[2].startswith("  2. Stop. ")
    assert "nobody" in lines[2]


async def test_explain_names_the_kinds_that_it_takes(run):
    refused = await run("explain", "-f", "-", input="kind: Pod")
    assert all(kind in refused.output for kind in FIXTURES)
