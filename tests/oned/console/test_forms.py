"""The console's forms over HTTP: dry runs, refusals, and submits that are sent again."""

from __future__ import annotations

import asyncio
import time

import pytest

from oned.console import plain
from oned.errors import OutcomeUnknown
from oned.resources.accounts import receipts
from tests.oned.console.browser import describe, new_key, submit


async def test_a_dry_run_gives_the_real_refusal_and_changes_nothing(admin, alice, vm, database):
    applied = database.applied
    assert "refusal" not in await describe(admin, "vm-hold", vm)
    early = (await describe(admin, "vm-poweroff", vm))["refusal"]
    assert early == {"field": "", "text": "This cannot be done while the state is “Pending”."}
    assert (await submit(admin, "vm-poweroff", vm))["error"] == early["text"]
    assert (await describe(alice, "vm-hold", vm))["refusal"]["text"] == "You may not change VM 0."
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
    before = {"key": new_key(), "level": receipts.RECEIPTS.level - 1}
    assert (await submit(admin, "vm-hold", vm, sent=before))["id"] == vm
    assert receipts.RECEIPTS.get(database, 0) is None

    monkeypatch.setattr(receipts, "KEPT", 1)
    dropped = {"key": new_key()}
    await submit(admin, "vm-release", vm, sent=dropped)
    await submit(admin, "vm-hold", vm)
    applied = database.applied
    for sent in (before, dropped):
        again = await submit(admin, "vm-release", vm, sent=sent | {"attempt": "repeat"})
        assert (again["is_unknown"], again["can_retry"]) == (True, False)
    assert database.applied == applied


async def test_receipts_from_the_future_refuse_no_submit(admin, vm, database):
    future = f"{int(time.time()) + 400 * 86400}-{0:016x}"
    with database.connection:
        database.connection.execute("INSERT INTO user_receipts VALUES (0, ?, '{}')", (future,))
    assert (await submit(admin, "vm-hold", vm))["id"] == vm
    assert receipts.RECEIPTS.get(database, 0).horizon < new_key()


async def test_receipts_are_each_users_own_and_go_with_the_user(admin, alice, vm, one, database):
    sent = {"key": new_key()}
    await submit(admin, "vm-hold", vm, sent=sent)
    again = await submit(alice, "vm-release", vm, sent=sent | {"attempt": "repeat"})
    assert again["error"] == "You may not change VM 0."
    await one("vm.chmod", vm, 1, 1, 0, 0, 0, 0, 1, 1, 0)
    assert (await submit(alice, "vm-release", vm, sent=sent))["id"] == vm
    await one("user.delete", 2)
    assert [row.uid for row in receipts.RECEIPTS.find(database)] == [0]


@pytest.mark.parametrize(
    ("message", "words"),
    [
        (
            "User [2] : user [2] limit of 4096 reached for MEMORY quota in VM.",
            "This would exceed your quota for memory, which is 4 GB.",
        ),
        (
            "User [2] : group [100] limit of 3 reached for LEASES quota in NETWORK with ID: 7.",
            "This would exceed the group's quota for addresses in network 7, which is 3.",
        ),
        ("User [2] : Not authorized to perform USE NET [4].", "You may not use network 4."),
        ("Error getting image [9].", "There is no image 9."),
        ("something new", "Something new."),
    ],
)
def test_refusals_are_put_in_plain_words(message, words):
    assert plain.words(message) == words
