"""A tenant's private network, its gateway and its forwards, over HTTP."""

import asyncio

import pytest

from tests.console import words
from tests.oned.api.conftest import Client
from tests.oned.console.browser import describe, submit
from tests.oned.resources.support.gateway_zone import PRIVATE, PUBLIC

WEB = {"PUBLIC_PORT": "8080", "PORT": "80"}


@pytest.fixture
async def offered(one):
    """The public network is 1, after one that leads nowhere."""
    await one("vn.allocate", "NAME=a-lan VN_MAD=fw AR=[TYPE=IP4, IP=10.9.0.1, SIZE=9]", -1)
    await one("vn.allocate", PUBLIC, -1)
    await one("vntemplate.allocate", PRIVATE)
    await one("vntemplate.chmod", 0, 1, 1, 0, 0, 0, 0, 1, 0, 0)


@pytest.fixture
async def backend(alice, offered):
    """Alice's network, with the gateway 0 and her VM 0."""
    oid = (await submit(alice, "vn-instantiate", NAME="backend"))["id"]
    client = Client(int(alice.origin.rpartition(":")[2]), "alice:a-secret")
    await client("vm.allocate", f"NAME=web CPU=1 MEMORY=64 NIC=[NETWORK_ID={oid}]", True)
    return oid


async def shown(browser, view, oid=-1):
    return (await browser.view(view=view, id=oid))["data"]


async def test_a_name_is_enough_for_a_network_with_a_way_out(admin, alice, backend):
    assert (await shown(alice, "account"))["sees_network_templates"]
    gateway = await shown(alice, "gateway", backend)
    facts = [gateway[it] for it in ("address", "public_address", "public_name", "state", "hosts")]
    assert facts == ["10.0.0.1", "192.0.2.2", "public", "DOWN", None]
    assert (await shown(admin, "gateway", backend))["hosts"] == []
    network = await shown(alice, "network", backend)
    assert (network["gateway"], network["mask"]) == ("10.0.0.1", "255.255.255.0")


async def test_a_gateways_problem_links_to_its_network(admin, alice, backend):
    async def entry(browser):
        while True:
            attention = (await shown(browser, "overview"))["attention"]
            if found := [it for it in attention if it["problem"] == "gateway_down"]:
                return found[0]
            await asyncio.sleep(0.1)

    async with asyncio.timeout(30):
        for_admin, for_alice = await entry(admin), await entry(alice)
    for it in (for_admin, for_alice):
        assert (it["path"], it["name"]) == (f"networks/{backend}", "The gateway of backend")
        assert "'one" not in it["remedy"]
    assert "No further host" in for_admin["detail"]
    assert not for_alice["detail"]


async def test_a_gateway_is_added_changed_and_deleted(alice, offered):
    answers = {"NAME": "plain", "IP": "172.16.0.0/22", "GATEWAY_TO": "absent"}
    oid = (await submit(alice, "vn-instantiate", **answers))["id"]
    assert await shown(alice, "gateway", oid) == {"exists": False}
    await submit(alice, "vn-gateway", oid)
    gateway = await shown(alice, "gateway", oid)
    assert (gateway["address"], gateway["public_name"]) == ("172.16.0.1", "public")
    assert not (await describe(alice, "vn-gateway", oid))["warning"]
    assert (
        "forwards end" in (await describe(alice, "vn-gateway", oid, GATEWAY_TO="NONE"))["warning"]
    )
    assert "error" in await submit(alice, "vn-gateway", oid, GATEWAY_TO="")
    await submit(alice, "vn-gateway", oid, GATEWAY_TO="NONE")
    assert (await shown(alice, "gateway", oid))["public_address"] == ""
    await submit(alice, "vrouter-delete-gateway", gateway["id"])
    assert await shown(alice, "gateway", oid) == {"exists": False}


@pytest.mark.parametrize("subnet", ["10.0.0.1", "fd00::/64", "192.0.2.0/24"])
async def test_a_bad_subnet_is_refused(alice, offered, subnet):
    assert "ubnet" in (await submit(alice, "vn-instantiate", NAME="lan", IP=subnet))["error"]


async def test_forwards_are_added_shown_and_removed(alice, backend):
    form = await describe(alice, "vrouter-forward", 0, **WEB)
    assert [it["label"] for it in form["fields"][0]["options"]] == ["web"]
    (note,) = form["notes"]
    assert "drop this port" in note
    assert not words.faults(note)
    port = (await submit(alice, "vrouter-forward", 0, **WEB))["id"]
    await submit(alice, "vrouter-forward", 0, 0, PROTOCOL="ALL")
    taken = await submit(alice, "vrouter-forward", 0, PUBLIC_PORT="8000-8100")
    assert taken["field"] == "PUBLIC_PORT"
    of_vm = await shown(alice, "vm-forwards", 0)
    assert of_vm["gateways"] == [{"id": 0, "name": "backend"}]
    rows = [(it["address"], it["ports"], it["target_port"]) for it in of_vm["rows"]]
    assert rows == [("192.0.2.2", "8080", "80"), ("192.0.2.3", "", "")]
    await submit(alice, "vrouter-unforward", 0, port)
    (left,) = (await shown(alice, "gateway", backend))["forwards"]
    assert (left["protocol"], left["vm_name"]) == ("ALL", "web")


async def test_the_right_to_use_a_network_or_vm_shows_no_forward(alice, backend, one):
    await one("vrouter.chown", 0, 0, 0)
    await one("vrouter.addforward", 0, "VM_ID=0 PUBLIC_PORT=8080 PORT=80")
    assert await shown(alice, "gateway", backend) == {"exists": True}
    of_own_vm = await shown(alice, "vm-forwards", 0)
    assert ([it["may_remove"] for it in of_own_vm["rows"]], of_own_vm["gateways"]) == ([True], [])
    await one("vm.chmod", 0, 1, 0, 0, 0, 0, 0, 0, 0, 0)
    assert await shown(alice, "vm-forwards", 0) == {"rows": [], "gateways": []}
