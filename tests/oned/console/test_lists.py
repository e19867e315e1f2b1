"""The console's lists over HTTP: their order, their parts, and what a tenant gets of them."""

import json
import random

import pytest

from oned.console import live, selection
from oned.console.views.pools import POOLS
from oned.model.tables.row_changes import RowChange
from oned.transactions.feed import Feed
from tests.oned.api.conftest import Client

NETWORK = (
    "NAME=net VN_MAD=bridge AR=[TYPE=IP4, IP=10.0.1.8, SIZE=3] AR=[TYPE=IP4, IP=10.0.0.9, SIZE=9]"
)


@pytest.fixture(autouse=True)
def small_batches(monkeypatch):
    monkeypatch.setattr(selection, "BATCH", 2)
    monkeypatch.setattr(selection, "INDEXED", 3)


@pytest.fixture
def feeds(monkeypatch):
    """The feeds of the servers. This database reports no changes to them by itself."""
    made, create = [], Feed.__init__
    monkeypatch.setattr(Feed, "__init__", lambda it, follow: made.append(it) or create(it, follow))
    return made


async def column(browser, field, **query):
    return [row[field] for row in (await browser.view(**query))["data"]["rows"]]


async def test_the_whole_list_is_sorted_and_numbers_are_numbers(admin, one):
    await one("vn.allocate", NETWORK, -1)
    sizes = {"web-10": 512, "Web-9": "2G", "db": 64, "a&b": 10240, "web-100": 1000}
    for name, size in sizes.items():
        nic = "NIC=[NETWORK_ID=0]" * (name != "db")
        await one("vm.allocate", f'NAME="{name.replace("&", "+")}" CPU=1 MEMORY={size} {nic}', True)
    for sort, expected in {
        "": "web-100 a+b db Web-9 web-10",
        "name": "a+b db Web-9 web-10 web-100",
        "-memory_mb": "a+b Web-9 web-100 web-10 db",
        "address": "web-100 web-10 Web-9 a+b db",
    }.items():
        pages = [
            await column(admin, "name", view="vms", sort=sort, offset=it, limit=2)
            for it in (0, 2, 4)
        ]
        assert [name for page in pages for name in page] == expected.split()
    found = (await admin.view(view="vms", sort="-name", search="WEB 10.0.1", limit=1))["data"]
    assert (found["total"], [it["name"] for it in found["rows"]]) == (2, ["web-10"])
    assert "cannot be sorted" in (await admin.view(view="vms", sort="body"))["error"]

    leases = {"view": "network", "id": 0, "limit": 2}
    assert await column(admin, "address", sort="address", **leases) == ["10.0.0.9", "10.0.1.8"]
    assert await column(admin, "vm", sort="-holder", offset=1, **leases) == [3, 1]


@pytest.mark.parametrize("name", POOLS)
async def test_every_order_of_every_list_works(admin, alice, one, name):
    for number in range(2):
        await one("vn.allocate", f"NAME=n{number} VN_MAD=bridge", -1)
        await one("host.allocate", f"h{number}", "dummy", "dummy", -1)
        await one("template.allocate", f"NAME=t{number} {'MEMORY=1' * number}")
        await one("vm.allocate", "CPU=1 MEMORY=1", bool(number))
    everything = sorted(await column(admin, "id", view=name))
    for sort in (*POOLS[name].sorts, *POOLS[name].row_sorts):
        ids = await column(admin, "id", view=name, sort=sort)
        assert sorted(ids) == everything
        assert await column(admin, "id", view=name, sort=f"-{sort}") == ids[::-1]


async def test_an_open_list_and_the_cache_follow_changes(feeds, admin, one, monkeypatch):
    monkeypatch.setattr("oned.console.ticks.TICK_SECONDS", 0.001)
    dice, names = random.Random(0), {}
    async with admin.connect() as socket:
        await socket.send_json({"it": {"view": "vms", "sort": "name", "search": "x"}})
        for _ in range(40):
            name, oid = "".join(dice.choices("abx", k=3)), dice.choice([*names, None, None])
            if oid is None:
                oid = await one("vm.allocate", f"NAME={name} CPU=1 MEMORY=1", True)
            await one("vm.rename", oid, name)
            names[oid] = name
            feeds[0].applied([RowChange("vm_pool", oid, None, {})])
            expected = sorted((it, key) for key, it in names.items() if "x" in it)
            again = await column(admin, "id", view="vms", sort="name", search="x")
            assert again == [key for _, key in expected]
        shown = None
        while shown != expected:
            rows = (await socket.receive_json(timeout=30)).get("data", {}).get("rows", ())
            shown = [(it["name"], it["id"]) for it in rows]


async def test_no_view_shows_a_tenant_anything_of_another(admin, alice, one):
    await one(
        "user.allocate",
        "hidden-user",
        "hidden-password",
        "core",
        [await one("group.allocate", "hidden-group")],
    )
    await one("acl.addrule", "100000003", "102d400000000", "8")
    port = int(admin.origin.rpartition(":")[2])
    bob = Client(port, "hidden-user:hidden-password")
    await bob("user.update", 3, 'SSH_PUBLIC_KEY="hidden-key"', 1)
    await bob("secgroup.allocate", "NAME=hidden-rules RULE=[PROTOCOL=ALL, RULE_TYPE=INBOUND]")
    await bob("template.allocate", "NAME=hidden-template CPU=1 MEMORY=1")
    await one("vn.chmod", await one("vn.allocate", NETWORK, -1), 1, 1, 0, 1, 0, 0, 1, 0, 0)
    await bob("vm.allocate", "NAME=hidden-vm CPU=1 MEMORY=1 NIC=[NETWORK_ID=0]", True)
    assert await column(admin, "name", view="vms", search="hidden", sort="name") == ["hidden-vm"]
    assert await column(alice, "id", view="vms", search="hidden", sort="name") == []
    assert await column(alice, "vm", view="network", id=0, sort="holder") == []
    for view in live.VIEWS.keys() - {"zone"}:
        for oid in (-1,) if view in POOLS else (-1, 0, 3, 100):
            assert "hidden-" not in json.dumps(await alice.view(view=view, id=oid)), view

    token = await Client(port, "alice:a-secret")("user.login", "alice", "", 60, -1)
    user = await one("user.info", 2)
    for view in ("user", "users"):
        shown = json.dumps(await admin.view(view=view, id=2))
        secrets = (user.PASSWORD, user.TEMPLATE["TOKEN_PASSWORD"], token)
        assert ("alice" in shown, [it for it in secrets if it in shown]) == (True, [])


async def test_the_next_page_continues_a_kept_selection(feeds, admin, alice, one, monkeypatch):
    monkeypatch.setattr("oned.console.selection.KEPT_MIN", 1)
    for name in "cab":
        await one("vm.allocate", f"NAME={name} CPU=1 MEMORY=1", True)
    assert await column(admin, "name", view="vms", sort="name") == ["a", "b", "c"]
    await one("vm.rename", 1, "d")
    await one("vm.allocate", "NAME=bb CPU=1 MEMORY=1", True)
    feeds[0].applied([RowChange("vm_pool", oid, None, {}) for oid in (1, 3)])
    assert await column(admin, "name", view="vms", sort="name") == ["b", "bb", "c", "d"]
    assert await column(admin, "name", view="vms", search="bb") == ["bb"]
    assert await column(alice, "name", view="vms", sort="name") == []


async def test_users_are_sorted_by_their_vms(admin, alice, one):
    uid = await one("user.allocate", "bob", "a-long-password", "", [1])
    for owner in (uid - 1, uid - 1, uid):
        await one("vm.chown", await one("vm.allocate", "CPU=1 MEMORY=1", True), owner, -1)
    assert (await column(admin, "vms", view="users", sort="-vms"))[:2] == [2, 1]
