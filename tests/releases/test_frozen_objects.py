"""An upgrade keeps a release's bills and accounting records, and its objects can be edited."""

import re
from collections.abc import Iterator
from decimal import Decimal

import pytest
from lxml import etree

from lab.history import LAST_RELEASE
from oned.api.listings import LongStream
from oned.model.calls.data_migrations import PROGRESS
from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.model.tables.levels import FLOOR
from oned.resources.catalogue import DATA_MIGRATIONS
from oned.resources.networks import Network
from oned.resources.usage.accounting import months
from oned.resources.usage.accounting.bills import AMOUNTS
from tests.oned.resources.support.decisions import ALICE, ONEADMIN
from tests.oned.resources.support.network_zone import Networks
from tests.releases.in_memory import restored
from tools.releases.frozen import answers, zones
from tools.releases.xml_elements import POOLS, SESSION

HOUR = 3600
BILLS, TOTALS, RECORDS = "vmpool.showback", "vmpool.showbacktotals", "vmpool.accounting"
NOTE = TemplateArgument.parse("NOTE=edited")
FROZEN = zones.releases("plain.bck")


@pytest.fixture(params=FROZEN[FROZEN.index(LAST_RELEASE) :])
def release(request):
    """The last release, and this checkout's own once that is frozen."""
    return request.param


@pytest.fixture
def recorded(release):
    return zones.recorded(release)


@pytest.fixture
def zone(release, recorded):
    made = restored(release)
    made.now = recorded["time"]
    return made


def then_and_now(zone, recorded, method) -> tuple[str, str]:
    """Return what the release answered to a list, and what the zone answers now."""
    ((arguments, xml),) = (it[2:] for it in recorded["answers"] if it[1] == method)
    return xml, "".join(LongStream(zone(ONEADMIN, f"one.{method}", *arguments)))


def changed_records(zone, recorded) -> list[str]:
    """List how the accounting records differ from the release's.

    A backup has no measurements, and an open record shows its VM's present backup settings.
    """
    lost = answers.losses(*then_and_now(zone, recorded, RECORDS))
    return [it for it in lost if not re.search("/MONITORING/|/BACKUP_CONFIG/", it)]


def upgrade(zone) -> Iterator[None]:
    """Raise the level and convert the rows in small batches. Yield after each entry."""
    zone.release_level()
    yield
    zone.decide(months.record_terms)
    yield
    while unfinished := PROGRESS.find(zone):
        zone.decide(DATA_MIGRATIONS[unfinished[0].name].advance, 20)
        yield


def amounts(xml, month) -> dict[tuple[str, ...], Decimal]:
    """Return the amounts of a month's bills by object, owner and element."""
    return {
        (answers.billed(bill), bill.findtext("UID"), tag): Decimal(bill.findtext(tag, "0"))
        for bill in etree.fromstring(xml).xpath(f"SHOWBACK[MONTH = {month % 12 + 1}]")
        for tag in AMOUNTS
    }


def test_a_past_month_keeps_its_bills_and_records_at_each_step(zone, recorded):
    month = months.month_at(zone.now)
    zone.now = months.start_of(month + 1) + HOUR
    assert not changed_records(zone, recorded)
    closed = recorded.get("closed_bills", recorded)  # Up to 0.7, only a calculation changed them.
    then, held = then_and_now(zone, closed, BILLS)
    assert held == then
    assert any(amounts(then, month).values())
    for _ in upgrade(zone):
        assert amounts(then_and_now(zone, closed, BILLS)[1], month) == amounts(then, month)
        assert not changed_records(zone, recorded)
    for _, method, arguments, xml in closed["answers"]:
        if method == TOTALS:
            assert "".join(LongStream(zone(ONEADMIN, f"one.{method}", *arguments))) == xml


@pytest.mark.parametrize("release", ["0.7"])
def test_the_current_month_goes_on_from_its_calculation(zone, recorded):
    zone.now += HOUR
    month = months.month_at(zone.now)
    then, held = then_and_now(zone, recorded, BILLS)
    assert held == then
    (now,) = {then_and_now(zone, recorded, BILLS)[1] for _ in upgrade(zone)}
    before, after = amounts(then, month), amounts(now, month)
    assert not [key for key, amount in before.items() if after[key] < amount]
    running, ended = (str(recorded["ids"][name]) for name in ("kept", "ended"))
    assert 1 <= after[running, "2", "HOURS"] - before[running, "2", "HOURS"] < 1.1
    assert after[running, "2", "MEMORY_COST"] > before[running, "2", "MEMORY_COST"]
    assert all(after[key] == amount for key, amount in before.items() if key[0] == ended)


@pytest.mark.parametrize("is_held", [True, False])
def test_each_object_can_be_edited(zone, recorded, is_held):
    if not is_held:
        list(upgrade(zone))
    edited, refused = set(), []
    for session, method, arguments, xml in recorded["answers"]:
        noun, _, verb = method.partition(".")
        if session == SESSION and verb == "info" and noun in POOLS and xml:
            try:
                if "<LOCKED>" in xml:
                    zone(ONEADMIN, f"one.{noun}.unlock", arguments[0])
                zone(ONEADMIN, f"one.{noun}.update", arguments[0], NOTE, 1)
                edited.add(noun)
            except Failure as failure:
                refused.append(f"{noun} {arguments[0]}: {failure.text}")
    assert not refused
    assert edited >= {"vm", "vn", "image", "template", "secgroup", "backupjob", "vrouter"}


@pytest.mark.parametrize(
    ("name", "value"),
    [
        *(("ADDRESS_COST", value) for value in ("5", "-1", "abc")),
        *(("BRIDGE_FILTERING", value) for value in ("YES", "abc")),
        *(("SECURITY_GROUPS", value) for value in ("0,100", "0,300")),
        ("MTU", "68"),
    ],
)
def test_a_network_with_a_value_that_is_now_checked_can_be_edited_and_used(name, value):
    zone = Networks(level=FLOOR)
    zone.admin("secgroup.allocate", TemplateArgument.parse("NAME=web"))
    oid = zone.add("VN_MAD=bridge")
    stored = Network.load(zone, oid)
    stored.template.set(name, value)
    zone.write([stored.update()])
    zone.update("NOTE=held", oid)
    zone.release_level()
    zone.migrate()
    zone.update("NOTE=upgraded", oid)
    assert zone.shown("TEMPLATE/NOTE", "vn", oid) == ["upgraded"]
    zone(ALICE, "one.vn.reserve", oid, TemplateArgument.parse("NAME=mine SIZE=1"))
    assert zone.vm(f"NIC=[NETWORK_ID={oid}]").spec.vectors("NIC")
