"""Failovers at every step, and random faults in three zones.

``ONEZONE_FEDERATION_SEEDS=500 pytest tests/oned/federation/test_faults.py`` runs more of both.
"""

import asyncio
import itertools
import os
import re
from contextlib import suppress

import msgspec
import pytest

from oned.base.errors import ProposalError
from oned.model.calls.failures import Failure
from oned.model.federation import log
from oned.resources.federation import copying, joining, promotion, serving, status, welcoming
from tests.oned.federation.world import ONEADMIN, Refused, simulated

SEEDS = int(os.environ.get("ONEZONE_FEDERATION_SEEDS", "3"))


@pytest.fixture(autouse=True)
def small_batches(monkeypatch):
    monkeypatch.setattr(serving, "PAGE_ROWS", 16)
    monkeypatch.setattr(serving, "RECORDS_MAX", 4)
    monkeypatch.setattr(copying, "SURPLUS_MAX", 2)
    monkeypatch.setattr(copying, "REWOUND_MAX", 5)
    monkeypatch.setattr(log, "RECORDS_MAX", 12)


async def repeated(step):
    """Repeat a step until it is known to have worked, as an administrator would."""
    for _ in range(50):
        with suppress(ProposalError):
            return await step()
    raise AssertionError("it never works")


async def join_write_and_promote(world, step):
    """Return whether the step was reached."""
    master, slave = world.add(), world.add()
    world.at_step = lambda number: [zone.fail_over() for zone in world.zones if number == step]
    await repeated(lambda: master.invite("north"))
    admission = await repeated(lambda: master.decide(welcoming.admit, slave.applicant("secret")))
    await repeated(lambda: slave.decide(joining.join, admission, slave.credentials))
    await world.settle()
    try:
        await slave("user.allocate", "alice", "a-secret", "core", session=ONEADMIN)
        possible = [["alice"]]
    except Refused as refusal:
        possible = [[], ["alice"]] if "Outcome unknown" in str(refusal) else [[]]
    while slave.status.role != "master":
        with suppress(ProposalError, Failure):
            await slave.decide(promotion.promote)
        await world.settle()
    await world.settle()
    assert master.names()[2:] in possible
    assert master.names("zone_pool") == ["OpenNebula", "north"]
    assert (master.status.epoch, master.status.master_id, master.status.lost_writes) == (2, 100, 0)
    return next(world.steps) > step


def test_both_leaders_may_die_at_any_step(tmp_path):
    for step in itertools.count(0, 1 if SEEDS > 3 else 2):
        if not simulated(join_write_and_promote, tmp_path, step, seed=step):
            break
    assert step > 20


class Ledger:
    """What the clients were told, and what any zone has ever stored."""

    def __init__(self):
        self.acknowledged, self.refused, self.excused = {}, set(), set()
        self.names, self.sequences = {}, {}

    def applied(self, _zone, change):
        for sql, values in change.statements:
            if sql.startswith("INSERT INTO federation_log"):
                record = msgspec.json.decode(values[-1], type=log.Record)
                if record.method == "one.user.allocate":
                    oid, name = next(it.row for it in record.rows if it.table == "user_pool")[:2]
                    self.names.setdefault(oid, set()).add(name)
                    self.sequences[name] = record.sequence

    def check(self, zones):
        assert [names for names in self.names.values() if len(names) > 1] == []
        users = dict(zones[0].rows("SELECT name, oid FROM user_pool"))
        assert not self.refused & self.sequences.keys()
        report = " ".join(it.objects for zone in zones for it in status.lost_writes(zone.database))
        ranges = [
            range(int(first), int(last) + 1)
            for first, last in re.findall(r"records (\d+) to (\d+)", report)
        ]
        for name, oid in self.acknowledged.items():
            is_reported = f"({name})" in report or any(self.sequences[name] in it for it in ranges)
            assert users.get(name) == oid or is_reported or name in self.excused, name


async def write(world, ledger, numbers):
    choose = world.random.choice
    while True:
        await asyncio.sleep(world.random.expovariate(1))
        zone, name = choose(world.zones), f"u{next(numbers)}"
        try:
            ledger.acknowledged[name] = await zone("user.allocate", name, "a-secret", "core")
        except Refused as refusal:
            if "Outcome unknown" not in str(refusal):
                ledger.refused.add(name)
        users = zone.rows("SELECT oid, name FROM user_pool WHERE oid > 1") or [(-2, "")]
        vdcs = zone.rows("SELECT oid FROM vdc_pool")
        (uid, victim), (vdc,), label = choose(users), choose(vdcs), f"v{choose(range(4))}"
        call = choose(
            [
                ("user.delete", uid),
                ("user.update", uid, f"SSH_PRIVATE_KEY={name}", 1),
                ("vdc.allocate", f"NAME={label}"),
                ("vdc.rename", vdc, label),
                ("vdc.delete", vdc),
                ("vdc.addgroup", vdc, 1),
                ("vdc.addhost", vdc, 100, 1),
            ]
        )
        if call[0] == "user.delete":
            ledger.excused.add(victim)
        with suppress(Refused):
            await zone(*call)


async def chaos(world):
    zones, ledger, numbers = await world.federate(3), Ledger(), itertools.count()
    world.applied = ledger.applied
    world.loses = lambda _request: world.random.random() < 0.02
    writers = [world.spawn(write(world, ledger, numbers)) for _ in range(3)]
    backups = {}
    for _ in range(30):
        await asyncio.sleep(world.random.expovariate(1))
        zone, other = world.random.sample(zones, 2)
        faults = ("failover", "isolate", "cut", "heal", "promote", "force", "backup", "restore")
        match world.random.choices(faults, (4, 2, 2, 4, 3, 2, 1, 1))[0]:
            case "failover":
                zone.fail_over()
            case "isolate":
                world.isolate(zone)
            case "cut":
                world.cut.add(frozenset((zone, other)))
            case "heal":
                world.cut.clear()
            case "backup":
                backups[zone] = zone.backup()
            case "restore" if zone in backups:
                ledger.excused |= ledger.sequences.keys()
                zone.restore(backups[zone])
            case "promote" | "force" as how:
                with suppress(Failure):
                    await zone.decide(promotion.promote, force=how == "force")
    for writer in writers:
        assert writer.cancel(), writer.exception()
    world.loses = lambda _request: False
    await world.settle()
    assert [zone.status.role for zone in zones].count("master") == 1
    ledger.check(zones)


@pytest.mark.parametrize("seed", range(SEEDS))
def test_three_zones_converge_and_report_what_they_lose(tmp_path, seed, capsys):
    simulated(chaos, tmp_path, seed=seed)
    assert "unexpectedly" not in capsys.readouterr().out
