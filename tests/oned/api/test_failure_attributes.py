"""A failed reply names the attribute or parameter that it is about, whatever the method."""

import xmlrpc.client
from urllib.parse import unquote

import aiohttp

from oned.model.calls.replies import ATTRIBUTE_HEADER, REASON_HEADER
from tests.oned.api.conftest import ONEADMIN

ALICE = "alice:a-secret"
VM, DISK = "CPU=1 MEMORY=64", "DISK=[TYPE=fs, SIZE=1]"
NETWORK = "VN_MAD=dummy BRIDGE=b AR=[TYPE=IP4, IP=10.0.0.1, SIZE=1]"
LEASE, ALIAS = "NIC=[NETWORK_ID=0]", "NIC_ALIAS=[NETWORK_ID=0, PARENT=none]"

CASES = [
    (ONEADMIN, "host.allocate", ("h", "kvm", "kvm", -1), "name"),
    (ONEADMIN, "host.allocate", ("host", "kvm", "", -1), "vmm_mad"),
    (ONEADMIN, "host.allocate", ("host", "kvm", "kvm", 9), "cluster_id"),
    (ONEADMIN, "host.delete", (9,), "id"),
    (ONEADMIN, "cluster.allocate", ("default",), "name"),
    (ONEADMIN, "cluster.addvnet", (0, 9), "vnet_id"),
    (ONEADMIN, "cluster.addvnet", (9, 0), "id"),
    (ONEADMIN, "user.allocate", ("alice", "a-secret", "core", []), "username"),
    (ONEADMIN, "user.allocate", ("bob", "a-secret ", "core", []), "password"),
    (ONEADMIN, "user.allocate", ("bob", "a-secret", "core", [9]), "group_ids"),
    (ONEADMIN, "user.quota", (2, "VM=[CPU=much]"), "VM/CPU"),
    (ONEADMIN, "user.quota", (2, "VM=["), "quota_template"),
    (ONEADMIN, "vn.allocate", (f"NAME=lan {NETWORK}", -1), "NAME"),
    (ONEADMIN, "vn.add_ar", (0, "AR=[TYPE=IP4, IP=x, SIZE=1]"), "AR/IP"),
    (ONEADMIN, "vn.allocate", (f"NAME=b {NETWORK} AR=[TYPE=IP4, IP=x, SIZE=1]", -1), "AR[1]/IP"),
    (ONEADMIN, "vn.reserve", (0, "SIZE=1 NETWORK_ID=9"), "NETWORK_ID"),
    (ONEADMIN, "vn.reserve", (9, "SIZE=1 NETWORK_ID=0"), "id"),
    (ONEADMIN, "vn.rename", (0, "a/b"), "name"),
    (ONEADMIN, "vn.chown", (0, 9, -1), "user_id"),
    (ONEADMIN, "vm.allocate", ("CPU=1 MEMORY=much", False), "MEMORY"),
    (ONEADMIN, "vm.allocate", (f"{VM} DISK=[TYPE=fs, SIZE=big]", False), "DISK/SIZE"),
    (ONEADMIN, "vm.allocate", (f"{VM} {DISK} DISK=[TYPE=fs, SIZE=big]", False), "DISK[1]/SIZE"),
    (ONEADMIN, "vm.allocate", (f"{VM} {DISK} DISK=[IMAGE_ID=9]", False), "DISK[1]/IMAGE_ID"),
    (ONEADMIN, "vm.allocate", (f"{VM} {LEASE} {LEASE}", False), "NIC[1]/NETWORK_ID"),
    (ONEADMIN, "vm.allocate", (f"{VM} NIC=[NETWORK=wan]", False), "NIC/NETWORK"),
    (ONEADMIN, "vm.allocate", (f"{VM} NIC=[NETWORK=lan, IP=10.9.9.9]", False), "NIC/IP"),
    (
        ONEADMIN,
        "vm.allocate",
        (f"{VM} NIC=[NETWORK_ID=0, SECURITY_GROUPS=9]", False),
        "NIC/SECURITY_GROUPS",
    ),
    (ONEADMIN, "vm.allocate", (f"{VM} {ALIAS} {ALIAS}", False), "NIC_ALIAS[0]/PARENT"),
    (ONEADMIN, "vm.action", ("poweroff", 0), "id"),
    (ONEADMIN, "vm.action", ("dance", 0), "action"),
    (ONEADMIN, "vm.deploy", (0, 9, False, -1), "host_id"),
    (ALICE, "vm.allocate", ("CPU=1 MEMORY=512", False), "MEMORY"),
    (ALICE, "vm.allocate", (f"{VM} {LEASE}", False), "NIC/NETWORK_ID"),
    (ALICE, "vm.allocate", (f"{VM} NIC=[NETWORK_ID=0, MAC=02:00:00:00:00:01]", False), "NIC/MAC"),
    (ALICE, "vm.rename", (0, "mine"), "id"),
    (ALICE, "host.allocate", ("host", "kvm", "kvm", -1), ""),
]


async def refusal(server, session, method, parameters):
    body = xmlrpc.client.dumps((session, *parameters), f"one.{method}")
    async with aiohttp.request("POST", f"http://127.0.0.1:{server.port}/RPC2", data=body) as reply:
        is_done, text, *_ = xmlrpc.client.loads(await reply.read())[0][0]
        assert not is_done, (method, parameters)
        return text, *(
            unquote(reply.headers.get(it, "")) for it in (ATTRIBUTE_HEADER, REASON_HEADER)
        )


async def test_a_refusal_names_what_the_caller_gave(server, one):
    await one("user.allocate", "alice", "a-secret", "core", [1])
    await one("user.quota", 2, "VM=[MEMORY=256] NETWORK=[ID=0, LEASES=0]")
    await one("vn.allocate", f"NAME=lan {NETWORK}", -1)
    await one("vm.allocate", VM, False)
    assert [(*call, (await refusal(server, *call))[1]) for *call, _ in CASES] == CASES


async def test_the_reason_leaves_opennebulas_text_as_it_is(server):
    assert await refusal(server, ONEADMIN, "vn.info", (9,)) == (
        "[one.vn.info] Error getting virtual network [9].",
        "id",
        "There is no virtual network 9",
    )
