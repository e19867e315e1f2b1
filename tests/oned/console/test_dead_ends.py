"""Advice suits its reader, and Activity shows what users did."""

import re

import pytest

from oned.console import advice
from oned.console.problems import of_zone
from oned.fitness import problems
from tests.oned.console.browser import submit


async def tasks(browser, **query):
    return [row["task"] for row in (await browser.view(view="activity", **query))["data"]["rows"]]


@pytest.mark.parametrize("problem", problems.ALL.values(), ids=problems.ALL)
def test_a_tenant_is_never_sent_to_a_command_or_a_host(problem):
    remedy = advice.remedy(problem, is_admin=False)
    assert "'one" not in remedy
    assert "host" not in remedy


@pytest.mark.parametrize(
    "problem", [problems.GATEWAY_DOWN, problems.GATEWAY_STANDBY, problems.FORMER_DEFAULTS]
)
def test_an_administrator_is_sent_to_pages_and_not_to_commands(problem):
    concern = problems.concern_of(problem.found("Network 3 has it"), "")
    shown = of_zone([concern], [])
    (entry,) = shown["problems"] + shown["notices"]
    assert entry["remedy"] == advice.remedy(problem, is_admin=True)
    assert not re.search(r"\bone(?!zone manual)[a-z]+ |\bID\b", entry["remedy"])


async def test_sharing_with_one_user_is_in_the_vms_activity(admin, alice, one, vm):
    await one("vm.chown", vm, 2, 1)
    bob = await one("user.allocate", "bob", "a-secret", "core", [1])
    rule = await one("acl.addrule", f"{1 << 32 | bob:x}", f"{0x1100000000 | vm:x}", "3")
    await one("acl.delrule", rule)
    for browser in (admin, alice):
        assert (await tasks(browser, id=vm))[:2] == ["Stop sharing", "Share"]
    shared = (await admin.view(view="activity", id=vm))["data"]["rows"][1]
    assert "allows use, manage" in shared["changes"][0]
    assert "bob" not in str(await alice.view(view="activity", id=vm))


@pytest.mark.parametrize(
    ("search", "count"), [("äRGER-web", 1), ("Ärger-Web", 1), ("ärger*", 0), ("[ä]rger-web", 0)]
)
async def test_activitys_search_ignores_case_and_has_no_wildcards(admin, one, search, count):
    await one("vm.allocate", 'NAME="Ärger-Web" CPU=1 MEMORY=64', True)
    assert len(await tasks(admin, search=search)) == count


async def test_a_page_that_loses_its_right_records_no_refusal(alice, one, vm, monkeypatch):
    await one("vm.chown", vm, 2, 1)
    lines = []
    monkeypatch.setattr("oned.telemetry.logs.write_json", lambda _event, new: lines.extend(new))
    async with alice.connect() as socket:
        await socket.send_json({"it": {"view": "vm", "id": vm}})
        while "data" not in await socket.receive_json():
            pass
        await one("vm.chown", vm, 0, 0)
        while "error" not in (message := await socket.receive_json()):
            pass
    assert message["error"] == f"You may not use VM {vm}."
    assert [line for line in lines if "AUTHORIZATION" in line] == []
    await submit(alice, "vm-hold", vm)
    assert [line for line in lines if "AUTHORIZATION" in line]
