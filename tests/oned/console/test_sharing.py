"""Share says who can use an object, shares what it needs, and closes a network."""

import json
from unittest.mock import AsyncMock

import pyone
import pytest

from oned.console.forms import dependencies
from oned.model.access.acl import GROUP, INDIVIDUAL, ObjectType
from oned.model.access.permissions import Permissions
from oned.resources.images import Type
from tests.oned.api.conftest import Client
from tests.oned.console.browser import describe, new_key, submit
from tests.oned.console.stock import add_image

ALICES = {"uid": 2, "uname": "alice", "gid": 1, "gname": "users"}
LAN = "NAME=lan VN_MAD=fw AR=[TYPE=IP4, IP=10.0.0.1, SIZE=9]"
VM = "CPU=1 MEMORY=64 NIC=[NETWORK_ID=0]"


@pytest.fixture
async def bob(admin, alice, one):
    """User 3, who is alone in the group 100."""
    await one("user.allocate", "bob", "a-secret", "core", [await one("group.allocate", "shop")])
    await one("acl.addrule", f"{GROUP | 100:x}", "21400000000", "8")
    return Client(int(admin.origin.rpartition(":")[2]), "bob:a-secret")


async def allow(one, who, kind, what):
    return await one("acl.addrule", f"{who:x}", f"{int(kind) | what:x}", "1")


def chosen(shown):
    field = shown["fields"][0]
    return next(it["label"] for it in field["options"] if it["value"] == field["value"])


async def test_a_network_is_closed_and_opened_again(admin, alice, bob, one):
    await one("vn.allocate", LAN, -1)
    shown = await describe(admin, "vn-share", 0)
    users = "group users, group shop, through the VDC default"
    assert (chosen(shown), users in shown["notes"][0]) == ("The groups whose VDC includes it", True)
    assert (await admin.view(view="network", id=0))["data"]["users"] == [users]
    assert "users" not in (await alice.view(view="network", id=0))["data"]
    await bob("vm.allocate", VM, True)

    assert (await describe(admin, "vn-share", 0, USERS="nobody"))["notes"][0].startswith("Only ")
    await submit(admin, "vn-share", 0, USERS="nobody")
    assert chosen(await describe(admin, "vn-share", 0)) == "Nobody else"
    assert (await bob("vnpool.info", -2, -1, -1)).VNET == []
    with pytest.raises(pyone.OneAuthorizationException):
        await bob("vm.allocate", VM, True)
    assert (await bob("vm.info", 0)).TEMPLATE["NIC"]["IP"] == "10.0.0.1"

    await one("vdc.addvnet", vdc := await one("vdc.allocate", "NAME=retail", -1), 0, 0)
    await one("vdc.addgroup", vdc, 100)
    shown = await describe(admin, "vn-share", 0)
    assert chosen(shown) == "Only those whom a rule allows"
    assert shown["notes"][0].endswith("used by group shop, through the VDC retail.")
    await bob("vm.allocate", VM, True)

    assert "error" in await alice.view(view="network", id=0)
    await submit(admin, "vn-share", 0, USERS="vdcs")
    assert "data" in await alice.view(view="network", id=0)


@pytest.mark.usefixtures("bob")
async def test_a_groups_public_network_can_be_left_to_the_vdcs(admin, alice, one):
    await one("vn.chown", await one("vn.allocate", LAN, -1), -1, 100)
    await one("vn.chmod", 0, 1, 1, 0, 1, 0, 0, 1, 0, 0)
    await submit(admin, "vn-share", 0, USERS="vdcs")
    assert "data" in await alice.view(view="network", id=0)


async def test_a_new_network_can_be_one_groups_alone(admin, alice, bob):
    await submit(admin, "vn-create", NAME="lan", IP="10.0.0.0/24", GROUP="100")
    await bob("vm.allocate", VM, True)
    assert "error" in await alice.view(view="network", id=0)
    assert chosen(await describe(admin, "vn-share", 0)) == "The group shop"


@pytest.mark.usefixtures("bob")
async def test_a_tenant_learns_no_names_from_rules(admin, alice, one, database):
    add_image(database, 0, "os", **ALICES)
    assert chosen(await describe(alice, "image-share", 0)) == "Nobody else"
    rule = await allow(one, INDIVIDUAL | 3, ObjectType.IMAGE, GROUP | 1)
    await allow(one, GROUP | 100, ObjectType.IMAGE, INDIVIDUAL | 0)
    await allow(one, GROUP | 1, ObjectType.IMAGE, INDIVIDUAL | 0)
    assert f"user bob, through ACL rule {rule}" in str(await describe(admin, "image-share", 0))
    told = await describe(alice, "image-share", 0), await alice.view(view="image", id=0)
    assert told[1]["data"]["users"] == [
        "group users, by an administrator's rule",
        "other groups or users, by an administrator's rule",
    ]
    assert not [it for it in ("bob", "shop", "ACL") if it in json.dumps(told)]


async def test_only_a_user_who_may_share_it_learns_who_uses_it(alice, one):
    await one("vn.allocate", LAN, -1)
    shown = await describe(alice, "vn-share", 0)
    assert (shown["notes"], "You may not change" in shown["refusal"]["text"]) == ([], True)


async def test_a_template_is_shared_with_what_it_needs(admin, bob, one, database):
    add_image(database, 0, "os")
    add_image(database, 1, "data", persistent=True)
    add_image(database, 2, "script", type=Type.CONTEXT)
    group = await one("secgroup.allocate", "NAME=web")
    await one("vn.allocate", f"{LAN} EXPLICIT_ACCESS=YES SECURITY_GROUPS={group}", -1)
    disks = "DISK=[IMAGE=os, IMAGE_UNAME=oneadmin] DISK=[IMAGE_ID=1]"
    files = 'CONTEXT=[FILES_DS="$FILE[IMAGE_ID=2]"]'
    await one("template.allocate", f"NAME=t {VM} {disks} {files}")
    shown = await describe(admin, "template-share", 0, USERS="everybody")
    offer = shown["fields"][1]
    assert [it["label"] for it in offer["options"]] == ["os", "data", "script", "lan", "web"]
    assert (offer["value"], len(shown["notes"])) == ("image-0,image-2", 4)
    assert "It needs the image data, which not all of them may use." in shown["notes"][1]

    also, sent = ",".join(it["value"] for it in offer["options"]), {"key": new_key()}
    for attempt in ("first", "repeat"):
        sent |= {"attempt": attempt}
        answer = await submit(admin, "template-share", 0, sent=sent, USERS="everybody", ALSO=also)
        assert answer == {"id": 0, "notes": []}
    assert len((await bob("imagepool.info", -2, -1, -1)).IMAGE) == 3
    await bob("vm.allocate", VM, True)

    await submit(admin, "template-share", 0, USERS="nobody")  # Other templates may need them.
    assert len((await bob("imagepool.info", -2, -1, -1)).IMAGE) == 3


async def test_everybody_includes_future_groups(admin, one, database):
    add_image(database, 0, "os", gid=1, gname="users", permissions=Permissions(0o640))
    await one("vn.allocate", LAN, -1)
    await one("template.allocate", f"NAME=t {VM} DISK=[IMAGE_ID=0]")
    offer = (await describe(admin, "template-share", 0))["fields"][1]
    assert [it["label"] for it in offer["options"]] == ["os"]


@pytest.mark.usefixtures("bob")
async def test_what_sharing_cannot_repair_is_explained(alice, one, database):
    add_image(database, 0, "mine", **ALICES)
    add_image(database, 1, "secret")
    add_image(database, 2, "lent", gid=1, gname="users", permissions=Permissions(0o640))
    await one("template.allocate", "NAME=t DISK=[IMAGE=mine] DISK=[IMAGE_ID=1] DISK=[IMAGE_ID=2]")
    await one("template.chown", 0, 2, 1)
    shown = await describe(alice, "template-share", 0, USERS="everybody", ALSO="image-1,image-2")
    assert [it["label"] for it in shown["fields"][1]["options"]] == ["mine"]
    said = " ".join(shown["notes"])
    for text in ("Ask its owner", 'add IMAGE_UNAME = "alice"', "or you may not use it"):
        assert text in said
    assert "secret" not in json.dumps(shown)


async def test_taking_use_away_takes_manage_too(admin, one):
    await one("template.allocate", "NAME=t")
    await one("template.chmod", 0, 1, 1, 0, 1, 1, 0, 1, 1, 0)
    await submit(admin, "template-share", 0, USERS="group")
    bits = (await one("template.info", 0)).PERMISSIONS
    assert (bits.GROUP_U, bits.GROUP_M, bits.OTHER_U, bits.OTHER_M) == (1, 1, 0, 0)


async def test_the_search_for_dependencies_pauses_before_each(admin, one, monkeypatch):
    monkeypatch.setattr(dependencies, "pause", pause := AsyncMock())
    await one("template.allocate", "NAME=t NIC=[NETWORK_ID=7] NIC=[NETWORK_ID=8]")
    await describe(admin, "template-share", 0)
    assert pause.await_count == 2


@pytest.mark.parametrize("present", ["nobody", "group"])
async def test_the_defaults_give_everybody_a_usable_template(admin, alice, one, database, present):
    add_image(database, 0, "os")
    await one("vn.allocate", LAN, -1)
    nic = f"NIC=[NETWORK_ID=0, SECURITY_GROUPS={await one('secgroup.allocate', 'NAME=web')}]"
    await one("template.allocate", f"NAME=t CPU=1 MEMORY=64 DISK=[IMAGE_ID=0] {nic}")
    await submit(admin, "template-share", 0, USERS=present)
    assert await submit(admin, "template-share", 0, USERS="everybody") == {"id": 0, "notes": []}
    assert "data" in await alice.view(view="secgroup", id=100)

    assert len((await describe(admin, "template-share", 0))["notes"]) == 1
    notes = (await describe(admin, "template-share", 0, USERS=present))["notes"]
    assert notes[1].startswith("The image os and its data stay shared with everybody.")
