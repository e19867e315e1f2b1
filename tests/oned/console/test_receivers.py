"""The console's view and forms of receivers."""

from oned.resources.notifications import methods
from tests.oned.console.browser import describe, submit

URL = "https://example.org/s3cr3t"


async def test_an_administrator_adds_tests_and_removes_one(admin, alice):
    async def accept(_target, query, _uid):
        assert query["query"] == methods.TEST_QUERY
        asked.append((query["url"], query["is_heartbeat"]))
        return {"outcome": "done"}

    async def shown(browser):
        return (await browser.view(view="receivers"))["data"]["receivers"]

    asked = []
    admin.api.changes.ask = accept
    assert "error" not in await submit(
        admin, "zone-receiver-add", NAME="a", URL=URL, HEARTBEAT="YES"
    )
    assert await shown(admin) == [{"name": "a", "type": "heartbeat", "last_sent": 0, "error": ""}]
    assert await shown(alice) is None
    assert "group oneadmin" in (await describe(alice, "zone-receiver-add"))["refusal"]["text"]
    assert (await describe(admin, "zone-receiver-test", NAME="a"))["fields"][0]["value"] == "a"
    assert "error" not in await submit(admin, "zone-receiver-test", NAME="a")
    assert "error" not in await submit(admin, "zone-receiver-remove", NAME="a")
    assert (await shown(admin), asked) == ([], [(URL, True)] * 2)
