"""The forms and views for datastores, members, owners and private networks, over HTTP."""

import pytest

from oned.console.forms import datastores
from tests.oned.console.browser import Browser, describe, submit

_ANSWERS = {
    "BRIDGE_LIST": "127.0.0.1",
    "RESTIC_SFTP_SERVER": "127.0.0.1",
    "RSYNC_HOST": "127.0.0.1",
    "RESTIC_S3_BUCKET": "backups",
    "RESTIC_S3_ENDPOINT": "http://127.0.0.1:1",
}


async def shown(browser, view, **query):
    return (await browser.view(view=view, **query))["data"]


def fields(described):
    return {it["name"]: it for it in described["fields"]}


@pytest.fixture
async def team(admin, one):
    """The group 100 with its administrator bob (2), whose browser this is."""
    await submit(admin, "group-create", NAME="team")
    await submit(
        admin, "user-create", GROUP="100", NAME="bob", PASSWORD="password", REPEATED="password"
    )
    await submit(admin, "group-appoint", 100, item=2)
    assert (await one("group.info", 100)).ADMINS.ID == [2]
    browser = Browser(admin.http, admin.origin.rpartition(":")[2])
    await browser.log_in("bob", "password")
    return browser


async def test_every_storage_can_be_added_and_is_recognized_again(admin):
    for kind, storages in datastores._STORAGES.items():
        for name, storage in storages.items():
            values = {"NAME": f"{kind.name}-{name}", "TYPE": kind.name, kind.name: name}
            for it in storage.fields:
                values[it.name] = "a-secret" if it.control else _ANSWERS.get(it.name, it.default)
            answer = await submit(admin, "datastore-create", **values)
            assert "error" not in answer, values
            again = await describe(admin, "datastore-storage", answer["id"])
            assert (fields(again)[kind.name]["value"], again.get("refusal")) == (name, None)
            assert "secret" not in str(again)
            other = next(it for it in reversed(storages) if not storages[it].fields)
            answer = await submit(admin, "datastore-storage", answer["id"], **{kind.name: other})
            assert "error" not in answer, (name, other)


async def test_the_default_datastore_says_that_it_needs_storage(admin, alice, one):
    assert (await shown(alice, "datastore", id=1))["lacks_storage"]
    assert "You may not" in (await submit(alice, "datastore-storage", 1))["error"]
    assert (await submit(admin, "datastore-storage", 1))["field"] == "BRIDGE_LIST"
    assert (await submit(admin, "datastore-storage", 1, BRIDGE_LIST="a/b"))[
        "field"
    ] == "BRIDGE_LIST"
    await submit(admin, "datastore-storage", 1, BRIDGE_LIST="127.0.0.1")
    assert not (await shown(alice, "datastore", id=1))["lacks_storage"]
    await submit(admin, "datastore-storage", 1, IMAGE_DS="shared")
    found = await one("datastore.info", 1)
    assert (found.TM_MAD, found.TEMPLATE.get("BRIDGE_LIST") or "") == ("shared", "")


async def test_a_new_group_is_one_change(admin, one, database):
    applied = database.applied
    gid = (await submit(admin, "group-create", NAME="web"))["id"]
    assert database.applied == applied + 1
    assert "FIREEDGE" in (await one("group.info", gid)).TEMPLATE
    assert f"@{gid} VM+IMAGE" in str([it.STRING for it in (await one("acl.info")).ACL])


async def test_a_private_network_is_one_change_and_hidden_from_others(admin, team, one, database):
    await one("user.allocate", "eve", "password", "core", [1])
    eve, applied = Browser(admin.http, admin.origin.rpartition(":")[2]), database.applied
    values = {"NAME": "lan", "IP": "10.7.0.0/24"}
    oid = (await submit(admin, "vn-create", GROUP="100", **values))["id"]
    assert database.applied == applied + 1
    await eve.log_in("eve", "password")
    assert [it["id"] for it in (await shown(team, "networks", gid=100))["rows"]] == [oid]
    assert (await shown(eve, "networks"))["total"] == 0
    assert "error" in await eve.view(view="network", id=oid)


async def test_a_lone_administrator_adds_members_and_transfers_ownership(admin, team, one):
    assert (await shown(team, "account"))["sees_users"]
    uid = (await submit(team, "user-create", NAME="cy", PASSWORD="password", REPEATED="password"))[
        "id"
    ]
    vm = await one("vm.allocate", f"NAME=web CPU=1 MEMORY=64 AS_UID={uid} AS_GID=100", True)
    assert [it["name"] for it in (await shown(admin, "users", gid=100))["rows"]] == ["bob", "cy"]
    assert (await shown(team, "user", id=uid))["owns"] == [
        {"gid": 100, "name": "team", "objects": "1 VM"}
    ]
    assert "1 VM" in (await describe(team, "user-delete", uid))["refusal"]["text"]
    assert [
        it["label"] for it in fields(await describe(team, "user-move", uid))["GROUP"]["options"]
    ] == ["team"]
    assert "You may not" in (await submit(team, "user-move", uid, GROUP="1"))["error"]
    assert "You may not" in (await describe(team, "user-transfer", 0))["refusal"]["text"]
    unmoved = await submit(team, "user-move", uid, OBJECTS="colleague", OWNER="2")
    assert (unmoved["field"], "Transfer ownership" in unmoved["error"]) == ("GROUP", True)
    await submit(team, "user-transfer", uid, OWNER="2")
    found = await one("vm.info", vm)
    assert (found.UNAME, found.GNAME) == ("bob", "team")


@pytest.mark.usefixtures("team")
async def test_an_object_follows_its_new_owner_into_their_group_within_its_quota(admin, one, vm):
    await one("group.quota", 100, "VM=[MEMORY=32]")
    form = await describe(admin, "vm-owner", vm, OWNER="2")
    assert fields(form)["GROUP"]["value"] == "100"
    assert "the group's quota for memory" in form["refusal"]["text"]
    assert "must be" in (await submit(admin, "vm-owner", vm, OWNER="x"))["error"]
    await submit(admin, "group-quota-vm", 100, MEMORY="Unlimited")
    await submit(admin, "vm-owner", vm, OWNER="2")
    assert (await one("vm.info", vm)).GNAME == "team"


@pytest.mark.usefixtures("alice")
async def test_quotas_are_shown_with_words_and_names(admin, one):
    await one("user.quota", 2, "VM=[VMS=-2] DATASTORE=[ID=1, IMAGES=3]")
    form = await describe(admin, "user-quota-vm", 2, CPU="many")
    assert (fields(form)["VMS"]["value"], form["refusal"]["field"]) == ("unlimited", "CPU")
    assert not {"-1", "-2"} & set(str(form).replace("'", " ").split())
    rows = (await shown(admin, "user", id=2))["quotas"]
    assert [it["place"] for it in rows if it["key"]] == ["default"]


async def test_the_services_user_is_not_deleted(admin):
    assert (await shown(admin, "user", id=1))["is_service"]
    assert "Sunstone" in (await submit(admin, "user-delete", 1))["error"]
