"""Bills: the history of prices, storage and addresses, and what an earlier release calculated."""

import random
import time
from collections import defaultdict
from contextlib import closing
from fractions import Fraction

import pytest

from oned.config import parse_config
from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.model.tables.levels import FLOOR
from oned.resources.images import Image
from oned.resources.usage.accounting import months
from oned.resources.vms.history.spans import SPANS
from oned.resources.vms.model import Vm
from oned.template import Vector
from tests.oned.resources.support.accounting import HOUR, accounted, after, listed
from tests.oned.resources.support.decisions import (
    ALICE,
    METHODS,
    ONEADMIN,
    Known,
    new_call,
)
from tests.oned.resources.support.life_cycle import Cloud

START = 1_704_067_200 - 100 * HOUR  # 100 hours before 2024
ALWAYS = (-1, -1, -1, -1)
ONE_CPU = "CPU=1 MEMORY=128 "
DISK = "DISK=[TYPE=fs,SIZE=8,FORMAT=raw] "
NIC = "NIC=[NETWORK_ID=0] "
text = TemplateArgument.parse


@pytest.fixture
def cloud():
    with closing(Known()) as known:
        known.now = START
        yield Cloud(known)


def set_prices(cloud, costs, more=""):
    """Do what a new leader with this DEFAULT_COST does."""
    cloud.known.config = parse_config(f"DEFAULT_COST=[{costs}] {more}")
    cloud.known.decide(months.record_terms)


def bills(cloud, paths, caller=ONEADMIN):
    return listed(cloud, paths, "vmpool.showback", -2, *ALWAYS, caller=caller)


def add_network(cloud, more=""):
    given = f"NAME=public VN_MAD=bridge BRIDGE=br0 AR=[TYPE=IP4,IP=192.0.2.1,SIZE=50] {more}"
    cloud.admin("vn.chmod", cloud.admin("vn.allocate", text(given), -1), *[-1] * 6, 1, -1, -1)


def test_a_price_applies_from_its_change_and_calculate_only_reaches_this_month(cloud):
    set_prices(cloud, "CPU_COST=2")
    cloud.start(ONE_CPU)
    after(cloud, 110)
    set_prices(cloud, "CPU_COST=5")
    after(cloud, 2)
    assert bills(cloud, "MONTH HOURS CPU_COST") == ["12 100 200", "1 12 30"]
    for period in (ALWAYS, (12, 2023, 12, 2023)):
        cloud.admin("vmpool.calculateshowback", *period)
        assert bills(cloud, "MONTH CPU_COST") == ["12 200", "1 60"]


@pytest.mark.parametrize(
    ("period", "warning"),
    [
        (ALWAYS, ""),
        ((1, 2024, 1, 2024), ""),
        ((12, 2023, 12, 2023), "Nothing has changed"),
        ((2, 2024, -1, -1), "Nothing has changed"),
        ((12, 2023, -1, -1), "The bills of 1 of the past months have not changed"),
    ],
)
def test_calculate_warns_of_the_months_that_it_leaves_alone(cloud, period, warning):
    set_prices(cloud, "CPU_COST=2")
    cloud.start(ONE_CPU)
    after(cloud, 110)
    call = new_call(cloud.known, ONEADMIN)
    METHODS.get("one.vmpool.calculateshowback").handler(call, *period)
    assert "".join(call.warnings).partition(".")[0] == warning


def test_a_zone_without_prices_stays_free_for_its_past(cloud):
    set_prices(cloud, "CPU_COST=0")
    cloud.start(ONE_CPU)
    after(cloud, 101)
    set_prices(cloud, "CPU_COST=5")
    after(cloud, 1)
    assert bills(cloud, "CPU_COST") == ["0", "5"]
    assert cloud.known.decide(months.are_terms_recorded)


def test_a_doubtful_clock_changes_no_price_of_the_past(cloud):
    cloud.known.is_time_sure = False
    with pytest.raises(Failure, match="time is in doubt"):
        cloud.admin("vmpool.calculateshowback", *ALWAYS)


def test_a_price_from_the_future_is_stored_again(cloud):
    set_prices(cloud, "CPU_COST=1")
    cloud.start(ONE_CPU)
    after(cloud, 200)
    set_prices(cloud, "CPU_COST=5")
    cloud.known.now = START + HOUR
    assert not cloud.known.decide(months.are_terms_recorded)
    cloud.known.decide(months.record_terms)
    after(cloud, 1)
    assert bills(cloud, "CPU_COST") == ["6"]


def test_a_new_price_of_a_vm_leaves_its_past(cloud):
    set_prices(cloud, "CPU_COST=1")
    cloud.start(ONE_CPU)
    after(cloud, 101)
    with cloud.known.draft() as draft:
        draft.edit(Vm, 0).spec.set("CPU_COST", "7")
    after(cloud, 1)
    assert bills(cloud, "CPU_COST") == ["100", "8"]


@pytest.mark.parametrize(("own", "cost"), [("", 16 + 100), (",SNAPSHOT_COST=3", 16 + 300)])
def test_a_system_snapshot_costs_as_much_as_a_disk_unless_it_has_a_price(cloud, own, cost):
    set_prices(cloud, f"DISK_COST=1{own}")
    cloud.start(ONE_CPU + DISK)
    after(cloud, 1)
    with cloud.known.draft() as draft:
        snapshot = Vector({"SNAPSHOT_ID": "0", "SYSTEM_DISK_SIZE": "100"})
        draft.edit(Vm, 0).spec.add("SNAPSHOT", snapshot)
    after(cloud, 1)
    assert bills(cloud, "DISK_COST TOTAL_COST HOURS") == [f"{cost} {cost} 2"]


@pytest.mark.parametrize("action", ["stop", "undeploy"])
def test_the_disks_of_a_vm_without_a_host_have_their_own_price(cloud, action):
    set_prices(cloud, "DISK_COST=1,STOPPED_DISK_COST=0.25")
    cloud.start(ONE_CPU + DISK)
    after(cloud, 1, "action", action, 0)
    after(cloud, 2, "chown", 0, 0, 0)
    after(cloud, 4, "action", "terminate", 0)
    after(cloud, 8)
    assert bills(cloud, "UNAME DISK_COST HOURS") == ["alice 12 1", "oneadmin 8 0"]


@pytest.mark.parametrize(("kind", "cost"), [("IMAGE", 10), ("BACKUP", 30)])
def test_an_image_is_billed_to_each_owner_until_it_is_deleted(cloud, kind, cost):
    set_prices(cloud, "IMAGE_COST=1,BACKUP_COST=3")
    cloud.create_image()
    if kind == "BACKUP":
        with cloud.known.draft() as draft:
            draft.delete(SPANS, 1, 0, 2**40)
            draft.edit(Image, 0).type = 6
    cloud.finish_image()
    after(cloud, 1)
    cloud.admin("image.chown", 0, 0, 0)
    after(cloud, 2)
    cloud.admin("image.chmod", 0, *[-1] * 6, 1, -1, -1)
    paths = "TYPE ID VMID VMNAME UNAME TOTAL_COST"
    own = f"{kind} 0 -1 data alice {cost}"
    assert bills(cloud, paths) == [f"{kind} 0 -1 data oneadmin {2 * cost}", own]
    assert bills(cloud, paths, ALICE) == [own]
    if kind == "IMAGE":
        cloud.admin("image.delete", 0, False)
        after(cloud, 0)
        after(cloud, 5)
        assert sorted(bills(cloud, "TOTAL_COST")) == ["10", "20"]


def test_what_has_no_price_adds_no_bill_and_no_element(cloud):
    add_network(cloud)
    cloud.create_image()
    cloud.finish_image()
    cloud.create(ONE_CPU + NIC)
    cloud.start(ONE_CPU + NIC)
    after(cloud, 1)
    assert bills(cloud, "VMID ADDRESS_COST TYPE") == ["1 - -"]


def test_addresses_are_billed_to_vms_routers_and_reservations_once(cloud):
    add_network(cloud, "ADDRESS_COST=1")
    cloud.create(ONE_CPU + NIC + NIC)
    cloud.admin("vrouter.allocate", text("NAME=edge NIC=[NETWORK_ID=0,FLOATING_IP=YES]"))
    block = cloud.known(ALICE, "one.vn.reserve", 0, text("NAME=block SIZE=4"))
    cloud.create(f"{ONE_CPU} NIC=[NETWORK_ID={block}]")
    after(cloud, 1)
    cloud.admin("vn.update", 0, text("ADDRESS_COST=10"), 1)
    after(cloud, 1, "action", "terminate-hard", 0)
    cloud.admin("vrouter.delete", 0)
    after(cloud, 1)
    assert bills(cloud, "TYPE ADDRESS_COST TOTAL_COST") == [
        "- 22 22",
        "RESERVATION 84 84",
        "VROUTER 11 11",
    ]
    totals = listed(cloud, "UNAME TOTAL_COST", "vmpool.showbacktotals", "user", -2, *ALWAYS)
    assert totals == ["oneadmin 11", "alice 106"]


def test_only_administrators_price_a_network(cloud):
    add_network(cloud, "ADDRESS_COST=1")
    cloud.admin("vn.chown", 0, ALICE.uid, -1)
    with pytest.raises(Failure, match="ADDRESS_COST"):
        cloud.known(ALICE, "one.vn.update", 0, text("ADDRESS_COST=0"), 1)
    with pytest.raises(Failure, match="ADDRESS_COST"):
        cloud.admin("vn.update", 0, text("ADDRESS_COST=-1"), 1)


def test_an_upgrade_keeps_the_calculated_bills_and_continues_them():
    known = Known(FLOOR)
    known.now = START
    cloud = Cloud(known)
    known.config = parse_config("DEFAULT_COST=[CPU_COST=2]")
    with pytest.raises(Failure, match="ADDRESS_COST"):
        add_network(cloud, "ADDRESS_COST=1")
    cloud.create_image()
    cloud.finish_image()
    cloud.start(ONE_CPU)
    after(cloud, 50, "chown", 0, 0, 0)
    assert bills(cloud, "HOURS") == []
    after(cloud, 50 + 10)
    cloud.admin("vmpool.calculateshowback", *ALWAYS)  # January until its tenth hour.
    after(cloud, 31 * 24 + 29 * 24)
    known.config = parse_config("DEFAULT_COST=[CPU_COST=3]")
    cloud.admin("vmpool.calculateshowback", 3, 2024, 3, 2024)
    paths = "MONTH UNAME HOURS TOTAL_COST"
    kept = ["12 alice 50 100", "12 oneadmin 50 100", "1 oneadmin 10 20"]
    assert bills(cloud, paths) == [*kept, "3 oneadmin 10 30"]
    records = accounted(cloud, "SEQ VM/UNAME")
    assert not SPANS.find(known)

    known.release_level()
    set_prices(cloud, "CPU_COST=5,IMAGE_COST=1")
    after(cloud, 1)
    expected = [*kept, "2 oneadmin 696 3480", "3 oneadmin 11 35"]
    assert bills(cloud, paths) == expected
    known.migrate()
    assert (bills(cloud, paths), accounted(cloud, "SEQ VM/UNAME")) == (expected, records)
    cloud.admin("vmpool.calculateshowback", 1, 2024, 1, 2024)
    after(cloud, 1)
    assert bills(cloud, paths)[2:] == [
        *("1 oneadmin 744 1488", "2 oneadmin 696 3480", "3 oneadmin 12 40", "3 alice 0 10")
    ]


def test_a_purge_deletes_the_figures_of_past_months(cloud):
    add_network(cloud, "ADDRESS_COST=1")
    cloud.start(ONE_CPU + NIC)
    after(cloud, 1, "chown", 0, 0, 0)
    after(cloud, 100)
    for _ in range(2):
        cloud.admin("zone.purge", "accounting", "0", str(cloud.known.now), "", -1)
    assert {span.uname for span in SPANS.find(cloud.known)} == {"oneadmin"}
    assert bills(cloud, "MONTH ADDRESS_COST") == ["1 1"]


class Naive:
    """Adds up each step of time as it passes, from what the test has done."""

    def __init__(self) -> None:
        self.prices = {}
        self.vms = {}
        self.sums = defaultdict(Fraction)

    def wait(self, start, seconds):
        while seconds:
            step = min(seconds, 86400 - start % 86400)
            date = time.gmtime(start)
            for oid, vm in self.vms.items():
                if rate := self._rate(vm):
                    self.sums[date.tm_year, date.tm_mon, oid, vm["uid"]] += rate * step / 3600
            start, seconds = start + step, seconds - step

    def _rate(self, vm):
        price = {name: Fraction(value) for name, value in (self.prices | vm["own"]).items()}
        rate = price["ADDRESS_COST"]
        if vm["state"] == "undeploy":
            return rate + 8 * price["STOPPED_DISK_COST"]
        if vm["state"] == "resume" or not price["ONLY_RUNNING"]:
            rate += Fraction(vm["CPU"]) * price["CPU_COST"] + vm["MEMORY"] * price["MEMORY_COST"]
        return rate + 8 * price["DISK_COST"]


def change_prices(cloud, naive, rng):
    names = ("CPU_COST", "MEMORY_COST", "DISK_COST", "STOPPED_DISK_COST")
    costs = {name: rng.choice(("0", "0.0007", "0.13", "2")) for name in names}
    only_running, address = rng.randrange(2), rng.choice(("0.003", "1"))
    naive.prices = costs | {"ONLY_RUNNING": only_running, "ADDRESS_COST": address}
    setting = f"SHOWBACK_ONLY_RUNNING={'YES' if only_running else 'NO'}"
    set_prices(cloud, ",".join(map("=".join, costs.items())), setting)
    cloud.admin("vn.update", 0, text(f"ADDRESS_COST={address}"), 1)


def change_vm(cloud, naive, rng):
    oid, vm = rng.choice([*naive.vms.items()])
    move = rng.choice(("chown", "resize", "resize", "state", "state", "state", "end"))
    if move == "chown":
        vm["uid"] = 2 - vm["uid"]
        after(cloud, 0, "chown", oid, vm["uid"], -1)
    elif move == "resize" and vm["state"] != "resume":
        vm |= {"CPU": rng.choice(("0.1", "0.25")), "MEMORY": rng.choice((64, 100))}
        after(cloud, 0, "resize", oid, text(f"CPU={vm['CPU']} MEMORY={vm['MEMORY']}"), False)
    elif move == "state":
        former = vm["state"]
        vm["state"] = rng.choice(("poweroff", "undeploy")) if former == "resume" else "resume"
        after(cloud, 0, "action", vm["state"], oid)
        if former == "undeploy":
            cloud.schedule(oid)
            after(cloud, 0)
    elif move == "end":
        after(cloud, 0, "action", "terminate-hard", oid)
        del naive.vms[oid]


@pytest.mark.parametrize("seed", range(6))
def test_bills_equal_a_naive_calculation(cloud, seed):
    rng, naive = random.Random(seed), Naive()
    add_network(cloud)
    change_prices(cloud, naive, rng)
    for _ in range(60):
        if len(naive.vms) < 3:
            own = rng.choice(({}, {"CPU_COST": "0.7"}, {"DISK_COST": "0"}))
            given = f"CPU=0.25 MEMORY=64 {DISK}{NIC}{''.join(map('='.join, own.items()))}"
            cloud.schedule(oid := cloud.admin("vm.allocate", text(given), False))
            after(cloud, 0)
            naive.vms[oid] = {"CPU": "0.25", "MEMORY": 64, "uid": 0, "own": own, "state": "resume"}
        (change_prices if rng.random() < 0.2 else change_vm)(cloud, naive, rng)
        seconds = rng.choice((0, 1, rng.randrange(9000), rng.randrange(20 * 86400)))
        naive.wait(cloud.known.now, seconds)
        cloud.known.now += seconds

    cents = {key: int(100 * cost + Fraction(1, 2)) for key, cost in naive.sums.items()}
    shown = [line.split() for line in bills(cloud, "YEAR MONTH VMID UID TOTAL_COST")]
    found = {tuple(map(int, key)): 100 * Fraction(cost) for *key, cost in shown}
    assert len(found) == len(shown) > 10
    assert {key: it for key, it in found.items() if it} == {k: it for k, it in cents.items() if it}
    totals = defaultdict(int)
    for (year, month, _, uid), cost in found.items():
        totals[year, month, uid] += cost
    lines = listed(cloud, "YEAR MONTH UID TOTAL_COST", "vmpool.showbacktotals", "user", -2, *ALWAYS)
    summed = {tuple(map(int, key)): 100 * Fraction(it) for *key, it in map(str.split, lines)}
    assert summed == totals
