"""OneGate over HTTP, with tokens computed as OpenNebula computes them."""

import json
from dataclasses import replace

import aiohttp
import pyone
import pytest

from lab.processes import free_ports
from oned.api.channels.onegate.server import BODY_MAX
from oned.api.server import ApiServer
from oned.config.settings import OneGateSettings
from oned.model.accounts.denials import ACCOUNT, DENIALS, Denial
from oned.model.pools.encryption import AttributeCipher
from oned.model.tables.entry import Change

VM = "CPU=1\nMEMORY=64\nCONTEXT=[TOKEN=true, BACKEND=YES]\n"


@pytest.fixture
def config(config):
    (port,) = free_ports(1)
    return replace(config, onegate=OneGateSettings(f"http://127.0.0.1:{port}", port=port))


@pytest.fixture
def guest_of(one, config):
    async def make(oid):
        vm = await one("vm.info", oid)
        key = (await one("user.info", vm.UID)).TEMPLATE["TOKEN_PASSWORD"]
        own = AttributeCipher(key).seal(f"{oid}:{vm.STIME}")

        async def ask(method, path, data=None, *, vm=oid, token=own):
            headers = {"X-ONEGATE-VMID": str(vm), "X-ONEGATE-TOKEN": token}
            url = config.onegate.endpoint + path
            async with aiohttp.request(method, url, data=data, headers=headers) as response:
                text = await response.text()
                return json.loads(text) if response.ok and text else response.status

        return ask

    return make


@pytest.fixture
async def guest(one, guest_of):
    return await guest_of(await one("vm.allocate", VM, True))


async def attributes(guest):
    return (await guest("GET", "/vm"))["VM"]["USER_TEMPLATE"]


async def test_a_guest_reads_and_updates_its_vm(one, guest, config):
    context = (await one("vm.info", 0)).TEMPLATE["CONTEXT"]
    assert (context["VMID"], context["ONEGATE_ENDPOINT"]) == ("0", config.onegate.endpoint)
    assert (await guest("GET", "/vms/0"))["VM"]["TEMPLATE"] == {"NIC": [], "NIC_ALIAS": []}
    assert await guest("PUT", "/vm", "READY=YES\nkey = a+b, <c>==") == 200
    assert await guest("PUT", "/vms/0", {"data": 'APP=[LOAD="1 2"]', "type": "1"}) == 200
    assert await attributes(guest) == {"READY": "YES", "KEY": "a+b, <c>==", "APP": {"LOAD": "1 2"}}
    assert await guest("PUT", "/vm?type=2", "key") == 200
    assert await guest("PUT", "/vm?type=2", "key") == 500
    assert set(await attributes(guest)) == {"READY", "APP"}


async def test_refused_updates_change_nothing(guest, database):
    before = database.applied
    for name in ("SCHED_REQUIREMENTS", "service_id", "HA_POLICY", "CPU_COST", "EMULATOR"):
        assert await guest("PUT", "/vm", f'A="1" {name}="1"') == 403
        assert await guest("PUT", "/vm", f"<TEMPLATE><{name}>1</{name}></TEMPLATE>") == 403
        assert await guest("PUT", "/vm?type=2", name) == 403
    for data in ("", "A=[", "A=\0", b"A=\xff"):
        assert await guest("PUT", "/vm", data) == 400
    assert await guest("PUT", "/vm?type=3", "A=1") == 400
    assert await guest("PUT", "/vm", "A=" + "a" * BODY_MAX) == 413
    assert database.applied == before


async def test_the_token_opens_nothing_else(one, guest, guest_of):
    other = await one("vm.allocate", VM, True)
    for wrong in ({"vm": other}, {"vm": 99}, {"vm": "x"}, {"token": ""}, {"token": "é"}):
        assert await guest("GET", "/vm", **wrong) == 401
    for path in (f"/vms/{other}", "/vrouter", "/vnet/0", "/service"):
        assert await guest("GET", path) == 400
    assert await guest("PUT", f"/vms/{other}", "A=1") == 403
    assert await guest("POST", "/vms/0/action", '{"action": {"perform": "release"}}') == 403
    without = await guest_of(await one("vm.allocate", "CPU=1 MEMORY=64 CREATED_BY=0", True))
    assert await without("GET", "/vm") == 401


@pytest.mark.parametrize(
    "change",
    [
        ("vm.action", "terminate-hard", 0),
        ("vm.chown", 0, 0, 0),
        ("vm.updateconf", 0, "CONTEXT=[TOKEN=NO]", 1),
        ("user.enable", 2, False),
        ("user.update", 2, f"TOKEN_PASSWORD={'a' * 32}", 1),
    ],
)
async def test_a_token_is_revoked(one, as_user, guest_of, change):
    await one("user.allocate", "ann", "a-secret", "", [])
    guest = await guest_of(await as_user("ann:a-secret")("vm.allocate", VM, True))
    assert await guest("PUT", "/vm", "READY=YES") == 200
    await one(*change)
    assert await guest("GET", "/vm") == 401


async def test_a_denial_suspends_a_token(one, as_user, guest_of, database):
    await one("user.allocate", "ann", "a-secret", "", [])
    guest = await guest_of(await as_user("ann:a-secret")("vm.allocate", VM, True))
    database.apply(Change((DENIALS.insert(Denial(2, ACCOUNT, "ann", "a" + "0" * 16, 0)),)))
    assert await guest("GET", "/vm") == 401
    await one("user.enable", 2, True)
    assert await guest("PUT", "/vm", "READY=YES") == 200


async def test_a_new_owner_signs_a_new_token(one, as_user, guest_of):
    await one("user.allocate", "ann", "a-secret", "", [])
    await as_user("ann:a-secret")("vm.allocate", VM, True)
    await one("vm.chown", 0, 0, 0)
    await one("vm.updateconf", 0, "CONTEXT=[A=1]", 1)
    guest = await guest_of(0)
    assert await guest("PUT", "/vm", "READY=YES") == 200


async def test_a_server_that_cannot_decrypt_calls_no_token_wrong(server, guest):
    server.changes.services.observed.lacks_key = lambda: True
    assert await guest("GET", "/vm", token="cannot be compared") == 503


async def test_a_token_needs_a_key(one):
    await one("user.update", 0, "TOKEN_PASSWORD=short", 1)
    with pytest.raises(pyone.OneException, match="TOKEN_PASSWORD of at least 32"):
        await one("vm.allocate", VM, True)


async def test_a_router_reads_its_vms_and_networks(one, guest_of):
    for number in range(2):
        addresses = f"AR=[TYPE=IP4, IP=10.0.{number}.1, SIZE=9]"
        await one("vn.allocate", f"NAME=n{number} VN_MAD=bridge DNS=10.0.0.53 A=1 {addresses}", -1)
    await one("template.allocate", VM + "NAME=router VROUTER=YES")
    await one("vrouter.allocate", "NAME=router NIC=[NETWORK_ID=0]")
    await one("vrouter.instantiate", 0, 2, 0, "", True, "")
    await one("vm.allocate", VM + "NIC=[NETWORK_ID=0] ONEGATE_LB0_PORT=80 PRIVATE=1", True)
    guest = await guest_of(0)

    assert (await guest("GET", "/vrouter"))["VROUTER"]["VMS"] == {"ID": ["0", "1"]}
    assert (await guest("GET", "/vms/1"))["VM"]["TEMPLATE"]["NIC"][0]["IP"] == "10.0.0.2"
    network = (await guest("GET", "/vnet/0?extended=true"))["VNET"]
    assert network["TEMPLATE"] == {"DNS": "10.0.0.53"}
    lease = network["AR_POOL"]["AR"][0]["LEASES"]["LEASE"][-1]
    assert (lease["VM"], lease["NIC_NAME"], lease["ONEGATE_LB0_PORT"]) == ("2", "NIC0", "80")
    assert "PRIVATE" not in lease
    assert await guest("GET", "/vms/2") == await guest("GET", "/vnet/1") == 400


async def test_a_server_starts_although_the_port_is_taken(server, database, config):
    second = ApiServer(database, config)
    await second.start()
    assert second.port != server.port
    await second.stop()
