"""The console's forms over HTTP: dry runs, refusals, and submits that are sent again."""

import asyncio
import json
import time

from oned.base.errors import OutcomeUnknown
from oned.console.forms.base import FORMS, ApiCall
from oned.resources.accounts import receipts
from tests.oned.console.browser import describe, new_key, submit


async def test_a_dry_run_gives_the_real_refusal_and_changes_nothing(admin, alice, vm, database):
    applied = database.applied
    assert "refusal" not in await describe(admin, "vm-hold", vm)
    early = (await describe(admin, "vm-poweroff", vm))["refusal"]
    assert early == {"field": "", "text": "This cannot be done while the state is “Pending”."}
    assert (await submit(admin, "vm-poweroff", vm))["error"] == early["text"]
    assert (await describe(alice, "vm-hold", vm))["refusal"]["text"] == "You may not use VM 0."
    assert database.applied == applied


async def test_a_submit_that_is_sent_again_takes_effect_once(admin, vm, database, one):
    sent = {"key": new_key()}
    both = await asyncio.gather(*[submit(admin, "vm-hold", vm, sent=sent) for _ in range(2)])
    assert both == [{"id": vm, "notes": []}] * 2
    await one("vm.action", "release", vm)
    applied = database.applied
    for attempt in ("first", "repeat", "inquiry"):
        assert await submit(admin, "vm-hold", vm, sent=sent | {"attempt": attempt}) == both[0]
    assert database.applied == applied


async def test_a_submit_that_was_lost_is_carried_out_by_its_repeat(admin, vm, database, one):
    sent, database.error = {"key": new_key()}, OutcomeUnknown("deposed")
    lost = await submit(admin, "vm-hold", vm, sent=sent)
    assert (lost["is_unknown"], lost["can_retry"]) == (True, True)
    database.error = None
    asked = await submit(admin, "vm-hold", vm, sent=sent | {"attempt": "inquiry"})
    assert (asked["is_unknown"], asked["can_retry"]) == (False, False)
    assert (await one("vm.info", vm)).STATE == 1
    assert (await submit(admin, "vm-hold", vm, sent=sent | {"attempt": "repeat"}))["id"] == vm
    assert (await one("vm.info", vm)).STATE == 2


async def test_a_submit_without_a_receipt_is_never_repeated(admin, vm, database, monkeypatch):
    await submit(admin, "vm-hold", vm)
    dropped = {"key": new_key()}
    await submit(admin, "vm-release", vm, sent=dropped)
    await submit(admin, "vm-hold", vm)
    monkeypatch.setattr(receipts, "KEPT_SECONDS", 0)
    await admin.api.changes.decide(receipts.trim, 0)
    applied = database.applied
    again = await submit(admin, "vm-release", vm, sent=dropped | {"attempt": "repeat"})
    assert (again["is_unknown"], again["can_retry"]) == (True, False)
    assert database.applied == applied


async def test_follow_up_calls_take_effect_once(admin, vm, one, monkeypatch):
    async def follow_up(_form, _answer, send):
        calls = [ApiCall("one.document.allocate", f"NAME={name}", 7) for name in "ab"]
        return [await send(call) for call in calls]

    monkeypatch.setattr(FORMS["vm-hold"], "follow_up", follow_up)
    sent = {"key": new_key()}
    for attempt in ("first", "repeat"):
        answer = await submit(admin, "vm-hold", vm, sent=sent | {"attempt": attempt})
        assert answer["notes"] == [0, 1]
    assert len((await one("documentpool.info", -2, -1, -1, 7)).DOCUMENT) == 2


async def test_receipts_from_the_future_refuse_no_submit(admin, vm, database):
    future = f"{int(time.time()) + 400 * 86400}-{0:016x}"
    with database.connection:
        database.connection.execute("INSERT INTO user_receipts VALUES (0, ?, '{}')", (future,))
    assert (await submit(admin, "vm-hold", vm))["id"] == vm
    assert len(receipts.RECEIPTS.find(database)) == 1


async def test_receipts_are_each_users_own(admin, alice, vm, one):
    sent = {"key": new_key()}
    await submit(admin, "vm-hold", vm, sent=sent)
    again = await submit(alice, "vm-release", vm, sent=sent | {"attempt": "repeat"})
    assert again["error"] == "You may not change VM 0."
    await one("vm.chmod", vm, 1, 1, 0, 0, 0, 0, 1, 1, 0)
    assert (await submit(alice, "vm-release", vm, sent=sent))["id"] == vm


async def test_a_refusal_waits_for_the_fields_that_are_still_empty(admin, alice):
    assert "refusal" not in await describe(admin, "host-create")
    assert (await describe(alice, "host-create"))["refusal"]["text"] == "You may not create hosts."
    early = await describe(admin, "vn-create", CLUSTER="9")
    assert early["refusal"] == {"field": "CLUSTER", "text": "There is no cluster 9."}


async def test_a_disabled_zone_is_not_tried_again(admin, vm, one):
    await one("zone.enable", 0, False)
    answer = await submit(admin, "vm-hold", vm)
    assert answer["error"] == "The zone is disabled, and takes no changes."
    assert (answer["is_unknown"], answer["can_retry"]) == (False, False)


async def test_a_group_gets_its_rule_once_if_its_submit_is_repeated(admin, one):
    sent = {"key": new_key()}
    first = await submit(admin, "group-create", sent=sent, NAME="web")
    rules = len((await one("acl.info")).ACL)
    again = await submit(admin, "group-create", sent=sent | {"attempt": "repeat"}, NAME="web")
    assert (again, len((await one("acl.info")).ACL)) == (first, rules)
    assert first["notes"] == []


async def test_refused_pages_and_submits_are_recorded_but_no_previews(alice, vm, monkeypatch):
    lines = []
    monkeypatch.setattr("oned.telemetry.logs.write_json", lambda _event, new: lines.extend(new))
    await alice.view(view="vm", id=vm)
    await describe(alice, "vm-hold", vm)
    await submit(alice, "vm-resize", vm)
    await submit(alice, "vm-hold", vm)
    found = [json.loads(it) for it in lines]
    calls = ["vm.console", "vm.resize.console"]
    assert ([it["call"] for it in found[:2]], len(found)) == (calls, 3)
    for it in found:
        assert (it["user"], it["address"], it["error"]) == ("alice", "127.0.0.1", "AUTHORIZATION")
        assert it["objects"] == [{"type": "vm", "id": vm, "owner": 0, "name": "web"}]
