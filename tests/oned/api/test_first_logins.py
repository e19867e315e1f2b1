"""The sequence in which a new leader logs in to its hosts."""

import asyncio
from dataclasses import replace
from types import SimpleNamespace

import pytest

from oned.base.clock_and_rng import SYSTEM
from oned.controller import Controller
from oned.model.tables import orders
from oned.model.tables.orders import SSH
from oned.resources.hosts import reports
from oned.resources.reactions import results
from tests.oned.resources.support.life_cycle import REPORT

HOSTS = {
    "empty": None,
    "none": "HA_POLICY=NONE",
    "off": "HA_POLICY=RESTART",
    "inherits": 'NOTE="<HA_POLICY>RESTART</HA_POLICY>"',
    "restart": "HA_POLICY=restart",
    "recreate": "HA_POLICY=RECREATE",
    "ordered": "HA_POLICY=NONE",
}
"""Each host's name, and the attributes of its only VM."""


@pytest.fixture
def sources():
    """Turns take no time, so that none of the leader's tasks is deferred."""
    return replace(SYSTEM, now=lambda: 0.0)


async def answer_orders(server, database, vm, *, running):
    while row := orders.load(database, "VM", vm):
        is_up = running and row.order["work"]["action"] == "boot"
        await server.changes.decide(results.finish, row, {"outcome": "done", "running": is_up})


@pytest.mark.parametrize(
    ("inherited", "expected"),
    [
        ("NONE", "ordered restart recreate empty none off inherits"),
        ("RESTART", "ordered inherits restart recreate empty none off"),
    ],
)
async def test_open_orders_come_first_and_then_vms_that_would_restart(
    server, database, one, inherited, expected
):
    for name, text in HOSTS.items():
        host = await one("host.allocate", name, "kvm", "kvm", -1)
        await server.changes.decide(reports.record, host, REPORT)
        if text:
            vm = await one("vm.allocate", f"CPU=1 MEMORY=64 {text}", True)
            await one("vm.deploy", vm, host, False, -1, "")
            await answer_orders(server, database, vm, running=True)
            if name in ("off", "ordered"):
                await one("vm.action", "poweroff-hard", vm)
            if name == "off":
                await answer_orders(server, database, vm, running=False)
    await one("cluster.update", 0, f"HA_POLICY={inherited}", 1)
    logins = asyncio.Queue()

    async def connect(host, _token):
        logins.put_nowait(host)
        await asyncio.Event().wait()

    leader = Controller(server.changes, {SSH: SimpleNamespace(connect=connect)})
    leader.leading(database.term)
    try:
        async with asyncio.timeout(30):
            assert [await logins.get() for _ in HOSTS] == expected.split()
    finally:
        await leader.close()
