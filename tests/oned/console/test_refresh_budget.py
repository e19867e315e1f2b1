"""Open pages share a small part of a core, and busy views do not hold up quiet ones."""

import asyncio
from collections import Counter

import pytest

from oned.console import refresh_budget, ticks
from oned.console.refresh_budget import RefreshBudget
from tests.oned.console.browser import submit

SECONDS = 600
BUSY = dict.fromkeys(range(100), (0, 0.003, 1))


def count_refreshes(views):
    """Simulate views, each given as its user, its cost, and the ticks between its changes."""
    tick = 0
    budget = RefreshBudget(lambda: tick / 2)
    counts = Counter()
    for tick in range(2 * SECONDS):
        for view, (uid, seconds, period) in views.items():
            if budget.allows(view) and tick % period == 0:
                budget.charge(view, uid, seconds)
                counts[view] += 1
    return counts


def test_busy_views_share_two_percent_equally():
    counts = count_refreshes(BUSY)
    assert counts.total() * 0.003 / SECONDS == pytest.approx(0.022, abs=0.002)
    assert len(set(counts.values())) == 1


def test_a_quiet_view_and_another_user_are_not_delayed():
    counts = count_refreshes(BUSY | {"quiet": (0, 0.003, 60), "other": (2, 0.003, 1)})
    assert counts["quiet"] == SECONDS / 30
    assert counts["other"] == 2 * SECONDS


def test_an_expensive_view_refreshes_once_a_minute_and_delays_no_other():
    counts = count_refreshes({"expensive": (0, 5, 1), "cheap": (0, 0.003, 1)})
    assert counts == {"expensive": SECONDS / 60, "cheap": 2 * SECONDS}


async def test_a_view_in_debt_still_follows_its_users_submits_and_rights(admin, one, monkeypatch):
    monkeypatch.setattr(ticks, "TICK_SECONDS", 0.01)
    monkeypatch.setattr(refresh_budget, "_REPAYMENT_INTERVAL_SECONDS", 3600)
    monkeypatch.setattr(refresh_budget, "_TOLERATED_SECONDS", 0)
    monkeypatch.setattr("oned.console.live.REREAD_SECONDS", 1e12)
    host = await one("host.allocate", "home", "dummy", "dummy", -1)

    async def next_view():
        async with asyncio.timeout(10):
            while '"key"' not in (message := await socket.receive_str()):
                pass
        return message

    async with admin.connect() as socket:
        await socket.send_json({"main": {"view": "account"}})
        await next_view()
        await one("zone.rename", 0, "first")
        assert "first" in await next_view()
        await one("zone.rename", 0, "second")
        for _ in range(20):
            assert "key" not in await socket.receive_json()
        await submit(admin, "host-disable", host)
        assert "second" in await next_view()
        await one("zone.rename", 0, "third")
        await one("group.allocate", "with-rules")
        assert "third" in await next_view()
