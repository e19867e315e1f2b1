"""VMs are found by ID, address, label and use, migrated together, and shared."""

import pytest

from oned.console.vm_usage import VmUsage
from oned.model.samples import VmSample
from oned.model.tables import orders
from oned.model.vm_states import State
from oned.resources.hosts.model import MONITORED, Host
from oned.resources.reactions import results
from oned.resources.vms.model import Vm
from tests.oned.console.browser import describe, submit


async def names(browser, view="vms", **query):
    return [row["name"] for row in (await browser.view(view=view, **query))["data"]["rows"]]


def sample(oid, load, memory_kb=0):
    return VmSample(oid, 1, 0, 0, load, 0, memory_kb, 0, 0, 0, 0, 0, 0, ())


@pytest.fixture
async def running(admin, one, database):
    """Five running VMs of one core on the first of three hosts, which have two cores each."""
    for name in ("first", "second", "third"):
        host = Host.load(database, await one("host.allocate", name, "dummy", "dummy", -1))
        host.state = MONITORED
        host.share.update(TOTAL_CPU=200, MAX_CPU=200, TOTAL_MEM=2**30, MAX_MEM=2**30)
        sql = "UPDATE host_pool SET body = ? WHERE oid = ?"
        database.connection.execute(sql, (host.body(), host.oid))
    store = await one("datastore.allocate", "NAME=nfs TYPE=SYSTEM_DS TM_MAD=shared", -1)
    for name in "abcde":
        oid = await one("vm.allocate", f"NAME={name} CPU=1 MEMORY=64", True)
        await one("vm.deploy", oid, 0, False, store)
        while orders.ROWS.find(database):
            order = orders.OpenOrder.parse(orders.ROWS.find(database)[0].body)
            await admin.api.changes.decide(results.finish, order, {"outcome": "done"})
        assert Vm.load(database, oid).lifecycle_state is State.RUNNING


async def test_search_by_id_address_and_label(admin, alice, one):
    addresses = 'IP=10.9.0.1, SIZE=40, IP6="2001:db8::1", PREFIX_LENGTH=64'
    await one("vn.allocate", f"NAME=net VN_MAD=bridge AR=[TYPE=IP4_6_STATIC, {addresses}]", -1)
    for text in (
        'NAME=a LABELS="Prod/web, R&D team" NIC=[NETWORK_ID=0, IP=10.9.0.2]',
        "NAME=b LABELS=production NIC=[NETWORK_ID=0, IP=10.9.0.20]",
        """NAME=prod1 NIC=[NETWORK_ID=0, IP=10.9.0.33, NAME=n]
        NIC_ALIAS=[NETWORK_ID=0, IP=10.9.0.3, PARENT=n]""",
    ):
        await one("vm.allocate", f"{text} CPU=1 MEMORY=1", True)
    for search, expected in {
        "#1": "b",
        "1": "b prod1 a",
        "#9": "",
        "10.9.0.2": "a",
        "10.9.0.3": "prod1",
        "10.9.0.": "prod1 b a",
        "2001:0DB8:0::2": "a",
        "2001:db8::": "prod1 b a",
        "02:00:0A:09:00:14": "b",
        "02-00-0a-09-00-14": "b",
        "prod": "prod1 b a",
        "label:prod": "a",
        "label:prod/web #0": "a",
        'label:"r&d team"': "a",
        "label:“r&d team”": "a",
        "Label: „r&d team“ #0": "a",
        "label: prod": "a",
        "«r&d team»": "a",
        'label:"(': "",
    }.items():
        assert await names(admin, search=search) == expected.split(), search
        assert await names(alice, search=search) == []
    assert await names(admin, "users", search="#2") == ["alice"]
    assert (await admin.view(view="activity", search="#1"))["data"]["rows"]
    assert not (await alice.view(view="activity", search="#1"))["data"]["rows"]


@pytest.mark.usefixtures("running")
async def test_the_order_by_use_has_only_visible_and_active_vms_first(admin, alice, one):
    held = await one("vm.allocate", "NAME=f CPU=1 MEMORY=1", True)
    await one("vm.chown", 2, 2, 1)
    samples = [sample(0, 900, 3), sample(1, 12_000, 1), sample(2, 0, 2), sample(held, 99_000)]
    admin.api.internals.services.observed.samples.make_current(samples)
    assert await names(admin, sort="-cpu_used") == list("bacfed")
    assert await names(admin, sort="cpu_used", offset=2, limit=2) == list("bf")
    assert await names(admin, sort="-memory_used_kb", host=0) == list("acbed")
    assert await names(admin, sort="-cpu_used", group="waiting") == ["f"]
    assert await names(alice, sort="-cpu_used") == ["c"]
    rows = (await admin.view(view="vms", sort="name"))["data"]["rows"]
    assert [row.get("cpu_used") for row in rows] == [9, 120, 0, None, None, None]


def test_vms_are_ranked_once_in_a_period():
    usage = VmUsage()
    samples = {0: sample(0, 1), 1: sample(1, 2)}
    usage.renew(7, samples)
    ranking = usage.ranking("cpu_used")
    samples[0] = sample(0, 3)
    usage.renew(7, samples)
    assert usage.ranking("cpu_used") is ranking
    usage.renew(8, samples)
    assert (ranking, usage.ranking("cpu_used")) == ([0, 1], [1, 0])


@pytest.mark.usefixtures("running")
async def test_each_planned_migration_uses_up_room(admin, alice, database):
    async def plan(browser, **values):
        body = {"form": "vm-migrate", "ids": [0, 1, 2, 3, 4, 99], "values": values}
        return await (await browser.send("POST", "form", body)).json()

    async def targets(**values):
        previews = (await plan(admin, **values))["previews"].values()
        return "".join(preview.get("values", {}).get("HOST_ID", "-") for preview in previews)

    applied = database.applied
    assert await targets() == "1212--"
    assert await targets(HOST_ID="2") == "22----"
    assert await targets(HOST_ID="0") == await targets(HOST_ID="9") == "------"
    assert (await plan(admin, HOST_ID="x"))["refusal"]["field"] == "HOST_ID"
    assert "paused" in (await plan(admin, LIVE="NO"))["previews"]["0"]["warning"]
    assert all("refusal" in preview for preview in (await plan(alice))["previews"].values())
    assert database.applied == applied

    previews = (await plan(admin, HOST_ID="2"))["previews"]
    assert "CPU" in previews["2"]["refusal"]["text"]
    answers = [
        await submit(admin, "vm-migrate", oid, **previews["0"]["values"]) for oid in range(3)
    ]
    assert ["error" in answer for answer in answers] == [False, False, True]


@pytest.mark.parametrize("who", [{"WHO": "group"}, {"WHO": "user", "USER_ID": "2"}])
async def test_sharing_gives_the_chosen_access_and_is_undone(admin, alice, one, vm, who):
    await one("vm.chown", vm, -1, 1)
    rules = len((await one("acl.info")).ACL)
    for access in ("view", "view", "operate", "view", "operate", "none", "none"):
        assert (await submit(admin, "vm-share", vm, ACCESS=access, **who))["notes"] == []
        assert (await describe(admin, "vm-share", vm, **who))["fields"][-1]["value"] == access
        assert bool(await names(alice)) == (access != "none")
        assert bool((await admin.view(view="vm", id=vm))["data"]["users"]) == (access != "none")
        refusal = (await describe(alice, "vm-terminate", vm)).get("refusal")
        assert (refusal is None) == (access == "operate")
    assert len((await one("acl.info")).ACL) == rules


async def test_an_owner_revokes_public_access_but_learns_no_rules(alice, one, vm):
    await one("vm.chown", vm, 2, 1)
    await one("vm.chmod", vm, 1, 1, 0, 1, 0, 0, 1, 1, 0)
    await submit(alice, "vm-share", vm, WHO="everybody", ACCESS="none")
    assert (await alice.view(view="vm", id=vm))["data"]["users"] == ["group users"]
    shown = await describe(alice, "vm-share", vm, WHO="user", USER_ID="1")
    assert shown["refusal"]
    assert shown["fields"] == []
