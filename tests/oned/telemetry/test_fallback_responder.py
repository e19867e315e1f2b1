"""The admin port answers while a frozen file system blocks the event loop."""

import asyncio
import http.client
import json
from contextlib import asynccontextmanager, closing

import pytest

from oned.telemetry import fallback_responder
from oned.telemetry.admin import AdminServer
from oned.telemetry.metrics import Metrics

STATUS = {"name": "server-0", "term": 4, "database": "ok", "serving": True, "problems": []}


@asynccontextmanager
async def serving(monkeypatch, *, disk_wait):
    monkeypatch.setattr(fallback_responder, "BEAT_SECONDS", 0.01)
    monkeypatch.setattr(fallback_responder, "BLOCKED_SECONDS", 0.03)
    admin = AdminServer("127.0.0.1", 0, lambda: STATUS, Metrics("server-0"), lambda: True)
    admin.disk_wait = lambda: disk_wait
    await admin.start()
    try:
        await asyncio.sleep(0.02)
        yield admin.port()
    finally:
        await admin.stop()


def get(port, path, timeout=20):
    """Send a request from the loop's own thread, which blocks the loop."""
    with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=timeout)) as connection:
        connection.request("GET", path)
        response = connection.getresponse()
        return response.status, json.load(response)


async def test_a_server_that_its_disk_blocks_says_so(monkeypatch):
    async with serving(monkeypatch, disk_wait=5) as port:
        code, status = get(port, "/status")
        assert (code, status["term"]) == (200, 4)
        assert (status["database"], status["serving"]) == ("stuck", False)
        assert [problem["name"] for problem in status["problems"]] == ["database"]
        assert get(port, "/livez") == (200, {"live": True})
        assert get(port, "/readyz") == (503, {"ready": False, "reason": fallback_responder.REASON})
        assert get(port, "/leader")[0] == get(port, "/metrics")[0] == 503


async def test_a_loop_that_hangs_by_itself_is_not_called_live(monkeypatch):
    async with serving(monkeypatch, disk_wait=0) as port:
        with pytest.raises(TimeoutError):
            get(port, "/livez", timeout=0.2)
