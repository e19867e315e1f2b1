"""The console's history: audit records and failed tasks, as each user may see them."""

import json
import time

import pyone
import pytest

from oned.api.auditor import Auditor
from oned.console.views import activity
from oned.model.calls.draft import Draft
from oned.resources.vms.history import transitions
from oned.resources.vms.model import Vm
from oned.resources.zone import audit
from tests.oned.api.conftest import Client
from tests.oned.console.browser import Browser, describe, submit

DAY = 86400


@pytest.fixture(autouse=True)
def short_steps(monkeypatch):
    monkeypatch.setattr(audit, "SEARCHED_RECORDS", 3)
    monkeypatch.setattr("oned.console.ticks.TICK_SECONDS", 0.001)


@pytest.fixture
async def hers(alice):
    client = Client(int(alice.origin.rpartition(":")[2]), "alice:a-secret")
    return await client("vm.allocate", "NAME=shop CPU=1 MEMORY=64", False)


@pytest.fixture
def fail(admin):
    """Record an error as an operation does."""

    def decision(call, oid, message):
        with Draft(call) as draft:
            transitions.explain(draft, draft.edit(Vm, oid), "ERROR", message)

    return lambda *arguments: admin.api.changes.decide(decision, *arguments)


def brief(rows):
    return [
        (it.get("user"), it.get("task") or it["reason"], it["object"] and it["object"]["name"])
        for it in rows
    ]


async def listed(browser, **query):
    return brief((await browser.view(view="activity", **query))["data"]["rows"])


async def test_yesterdays_call_is_found_by_vm_name_user_and_day(admin, one, vm, hers, clock):
    clock["ahead"] = -DAY
    await one("vm.action", "hold", hers)
    clock["ahead"] = 0
    for number in range(10):
        await one("vm.rename", vm, f"web-{number}")
    held, created = ("oneadmin", "Hold", "shop"), ("alice", "Create", "shop")
    assert sorted(await listed(admin, id=hers)) == [created, held]
    assert sorted(await listed(admin, search="shop")) == [created, held]
    assert await listed(admin, until=int(time.time()) - DAY // 2) == [held]
    assert await listed(admin, search="alice") == [created, ("oneadmin", "Create", "alice")]
    assert await listed(admin, search="nobody") == []
    assert "no filter" in (await admin.view(view="activity", group="x"))["error"]


async def test_pages_follow_each_other_up_to_a_limit(admin, one, monkeypatch):
    monkeypatch.setattr(activity, "ROWS_MAX", 6)
    for number in range(8):
        await one("group.allocate", f"g{number}")
    pages = [(await admin.view(view="activity", offset=it, limit=4))["data"] for it in (0, 4, 8)]
    names = [name for page in pages for *_, name in brief(page["rows"])]
    assert names == ["g7", "g6", "g5", "g4", "g3", "g2"]
    assert [it["is_last_page"] for it in pages] == [False, True, True]


async def test_a_tenant_sees_only_their_own_calls_and_objects(admin, alice, one, hers, fail):
    vm = await one("vm.allocate", "NAME=secret CPU=1 MEMORY=64", False)
    await fail(vm, "BOOT: secret")
    await submit(admin, "vm-hold", hers)
    shown = await alice.view(view="activity")
    assert brief(shown["data"]["rows"]) == [
        ("oneadmin", "Hold", "shop"),
        ("alice", "Create", "shop"),
        ("oneadmin", "Create", "alice"),
    ]
    assert shown["data"]["rows"][0]["address"] == ""
    for query in ({"id": vm}, {"search": "secret"}, {"group": "failed"}):
        assert await listed(alice, **query) == []
    assert "secret" not in str(await alice.view(view="recent-activity"))


async def test_a_token_for_one_group_sees_and_moves_nothing_of_another(admin, one, hers, fail):
    await one("user.addgroup", 2, gid := await one("group.allocate", "lab", True))
    await fail(hers, "no disk")
    limited = Browser(admin.http, admin.origin.rpartition(":")[2])
    await limited.log_in("alice", await one("user.login", "alice", "", 600, gid))
    for query in ({}, {"id": hers}, {"search": "shop"}, {"search": "alice"}):
        assert (await limited.view(view="activity", **query))["data"]["rows"] == []
    assert not any((await limited.view(view="overview"))["data"]["vms"].values())
    assert (await limited.view(view="user", id=2))["data"]["owns"] is None
    for form in ("user-transfer", "user-move"):
        assert "1 VM" not in str(await describe(limited, form, 2))
    assert "error" in await submit(limited, "user-transfer", 2, GROUP=str(gid))
    assert (await one("vm.info", hers)).GID == 1


async def test_a_failure_follows_its_call_and_is_no_text_of_the_owner(admin, one, vm, hers, fail):
    await fail(vm, "BOOT: The disk is missing")
    await fail(vm, "SAVE: No space left")
    await one("vm.update", hers, f'ERROR="{time.asctime(time.gmtime())}: forged"', 1)
    failures = [
        (None, "Saving persistent disks to their images: No space left", "web"),
        (None, "Booting the guest: The disk is missing", "web"),
    ]
    assert await listed(admin, group="failed") == failures
    assert await listed(admin, id=vm) == [*failures, ("oneadmin", "Create", "web")]
    recent = (await admin.view(view="recent-activity"))["data"]
    assert brief(recent["failures"]) == failures[:1]


async def test_an_open_page_gets_new_records_and_a_deleted_object_has_no_name(admin, one):
    async def rows_once(count):
        while len(rows := (await socket.receive_json()).get("data", {}).get("rows", ())) < count:
            pass
        return brief(rows)

    group = await one("group.allocate", "staff")
    async with admin.connect() as socket:
        await socket.send_json({"it": {"view": "activity"}})
        assert await rows_once(1) == [("oneadmin", "Create", "staff")]
        await one("group.delete", group)
        assert await rows_once(2) == [("oneadmin", "Delete", None), ("oneadmin", "Create", None)]


@pytest.mark.parametrize(
    ("form", "objects"),
    [
        ("vm-create", [{"type": "template", "id": 0, "owner": 0, "name": "private"}]),
        ("zone-transfer", [{"type": "zone", "id": 0, "owner": -1, "name": "OpenNebula"}]),
    ],
)
async def test_a_refused_form_names_the_kind_of_its_id(alice, one, monkeypatch, form, objects):
    await one("template.allocate", "NAME=private")
    lines = []
    monkeypatch.setattr("oned.telemetry.logs.write_json", lambda _event, new: lines.extend(new))
    await submit(alice, form, 0)
    assert [json.loads(it)["objects"] for it in lines] == [objects]


@pytest.mark.parametrize(
    ("method", "error", "words"),
    [
        ("one.secgroup.allocate", "ALLOCATE", "the name is taken"),
        ("one.vn.allocate", "INTERNAL", "the name is taken"),
        ("one.vm.backup", "INTERNAL", "not recorded. Possible causes: the zone is disabled,"),
        ("one.image.delete", "ACTION", "not recorded. Possible causes: it is still in use,"),
        ("one.vm.action", "REPLICATION", "The reason is not recorded."),
        ("one.vm.action", "ACTION", "state does not allow it"),
        ("one.vm.action", "AUTHORIZATION", "is locked"),
        ("one.vm.allocate", "AUTHORIZATION", "a right, or a quota"),
        ("one.vm.info", "AUTHORIZATION", "may not see it"),
        ("login", "AUTHENTICATION", "was not accepted"),
    ],
)
def test_a_refusal_says_what_its_code_tells(method, error, words):
    assert words in activity._refusal(method, error, [])


def test_a_read_of_a_pool_says_what_was_listed():
    methods = ("one.userpool.info", "one.vnpool.info", "one.vmpool.infoextended", "one.user.info")
    assert [*map(activity._listing, methods)] == ["List users", "List networks", "List VMs", ""]


def test_views_of_sunstone_are_put_into_words():
    group = {"type": "group", "id": 100, "values": {"FIREEDGE/DEFAULT_VIEW": {"new": "cloud"}}}
    record = {"changes": [group | {"event": "created"}, group]}
    assert [*activity.changes.of_record(record)] == [
        "Group #100 was created",
        'Group #100: Sunstone\'s default view set to "cloud"',
    ]


async def test_a_refusal_names_what_was_missing_and_does_not_blame_the_vm(admin, one, vm):
    for datastore, text in ((-1, r"datastore Pool\. No datastore .* --datastore"), (99, "99")):
        with pytest.raises(pyone.OneNoExistsException, match=text):
            await one("vm.backup", vm, datastore, False)
    await Auditor(admin.api.internals.dispatcher).store_notes()
    rows = (await admin.view(view="activity", id=vm, group="refused"))["data"]["rows"]
    assert [row["reason"] for row in rows] == [
        "There was no datastore #99.",
        "No datastore was chosen.",
    ]
    assert (await admin.view(view="vm", id=77))["error"] == "There is no virtual machine 77."


@pytest.mark.parametrize("has_ended", [False, True])
async def test_a_failure_stays_listed_after_the_error_is_cleared(admin, one, vm, fail, has_ended):
    await fail(vm, "BOOT: The disk is missing")
    await one("vm.update", vm, "A=b", 0)
    if has_ended:
        await one("vm.action", "terminate", vm)
    assert await listed(admin, group="failed") == [
        (None, "Booting the guest: The disk is missing", "web")
    ]
    assert (await admin.view(view="recent-activity"))["data"]["failures"] == []


async def test_a_deleted_users_promotion_is_found_by_name(admin, one):
    uid = await one("user.allocate", "carol", "a-secret", "core")
    await one("user.addgroup", uid, 0)
    await one("user.delete", uid)
    _, promotion, _ = (await admin.view(view="activity", search="carol"))["data"]["rows"]
    assert (promotion["user"], promotion["former_name"]) == ("oneadmin", "carol")
    assert promotion["changes"][0].startswith(f'User "carol" (#{uid}): became an administrator')
