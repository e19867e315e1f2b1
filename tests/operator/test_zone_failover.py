"""When the operator and the plugin repeat a call at the next leader."""

import asyncio
from dataclasses import replace

import pytest

from onezone_operator.errors import ZoneBusy, ZoneError, ZoneRefused, ZoneUnreachable
from onezone_operator.zone import failover
from onezone_operator.zone.codec import parse_report
from tests.operator.server_status import STATUS

LEADER = parse_report(STATUS | {"keeps_receipts": True})
SUCCESSOR = replace(LEADER, name="zone-1", term=4)
WRITE = "one.vm.allocate"


@pytest.fixture(autouse=True)
def _quick(monkeypatch):
    monkeypatch.setattr(failover, "SILENCE_SECONDS", 0.01)
    monkeypatch.setattr(failover, "ELECTION_SECONDS", 0.1)


class Zone:
    """Takes the next step for each attempt: an error to raise, or the seconds until its answer."""

    def __init__(self, *steps, leader=LEADER, leads_now=SUCCESSOR):
        self.steps, self.leads_now, self.sent = list(steps), leads_now, []
        self.failover = failover.Failover(leader, ["zone-0", "zone-1", "zone-2"])

    async def send(self, name, key):
        self.sent.append((name, key))
        if isinstance(step := self.steps.pop(0), Exception):
            raise step
        return await asyncio.sleep(step, 7)

    async def read(self, name):
        return self.leads_now if name == self.leads_now.name else await asyncio.sleep(30)

    async def call(self, method=WRITE):
        return await self.failover.call(method, self.send, self.read)


@pytest.mark.parametrize("step", [ZoneUnreachable(), ZoneBusy("Busy"), 30])
async def test_a_write_follows_the_leader_with_its_key(step):
    zone = Zone(step, 0, 0)
    assert (await zone.call(), await zone.call()) == (7, 7)
    names, (first, again, other) = zip(*zone.sent, strict=True)
    assert names == ("zone-0", "zone-1", "zone-1")
    assert first == again != other


async def test_a_slow_call_is_awaited():
    zone = Zone(0.1, leads_now=LEADER)
    assert await zone.call() == 7


@pytest.mark.parametrize(
    "zone",
    [
        lambda: Zone(ZoneUnreachable(), leader=replace(LEADER, keeps_receipts=False)),
        lambda: Zone(ZoneUnreachable(), leads_now=LEADER),
        lambda: Zone(ZoneUnreachable(), leads_now=replace(SUCCESSOR, zone_uuid="another")),
    ],
    ids=["no receipts at first", "the same leader", "another zone"],
)
async def test_a_write_is_not_repeated(zone):
    with pytest.raises(ZoneUnreachable):
        await zone().call()


async def test_a_read_needs_no_receipt():
    zone = Zone(30, 0, leader=replace(LEADER, keeps_receipts=False))
    assert await zone.call("one.vm.info") == 7
    assert zone.sent == [("zone-0", ""), ("zone-1", "")]


@pytest.mark.parametrize(
    ("answer", "kind"),
    [
        (ZoneRefused("No", 0x800), ZoneRefused),
        (ZoneRefused("No", 0x100), ZoneUnreachable),
        (ZoneBusy("Busy"), ZoneUnreachable),
    ],
)
async def test_after_a_lost_answer_only_the_true_one_says_that_nothing_was_changed(answer, kind):
    with pytest.raises(ZoneError) as caught:
        await Zone(ZoneUnreachable(), answer).call()
    assert type(caught.value) is kind
