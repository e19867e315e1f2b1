"""Purges delete old VMs, history and accounting, and leave every remaining bill as it was."""

from dataclasses import replace

import pytest
from lxml import etree

from oned.model.calls.failures import Failure
from oned.resources.usage.accounting.months import IMPORTED, ImportedBill
from oned.resources.vms.model import Vm
from oned.resources.zone.database import purging
from tests.oned.resources.support.busy_zone import DONE, HELD, ROUTER_VM, WEB, Zone
from tests.oned.resources.support.decisions import ALICE

DAY = 86400
DECEMBER = 1_701_388_800
"""The first second of the month after the one in which the zone is filled."""


@pytest.fixture
def zone(known):
    return Zone(known)


def batches(zone, kind, start=0, end=2**40, vm=-1):
    cursor = ""
    while True:
        answer = etree.fromstring(zone.call("zone.purge", kind, str(start), str(end), cursor, vm))
        yield int(answer.findtext("COUNT"))
        if not (cursor := answer.findtext("CURSOR")):
            return


def purge(zone, *arguments, **options):
    return sum(batches(zone, *arguments, **options))


def vms(zone):
    return [row[0] for row in zone.rows("vm_pool")]


def report(zone, method, *period):
    return "".join(zone.call(f"vmpool.{method}", -2, *period, caller=ALICE).parts())


def bills(zone, month=-1):
    zone.call("vmpool.calculateshowback", -1, -1, -1, -1)
    return report(zone, "showback", month, 2023, month, 2023)


def restart(zone, times):
    """Each restart takes a day, and ends one history record."""
    for _ in range(times):
        zone.known.now += DAY
        zone.act("poweroff-hard", WEB)
        zone.act("resume", WEB)


def records(zone):
    return [*map(int, zone.shown("vm", WEB, "//HISTORY/SEQ"))]


def test_a_done_vm_goes_with_all_its_rows_and_rules_but_its_accounting(zone):
    zone.known.now += DAY
    zone.act("terminate-hard", WEB)
    zone.call("acl.addrule", "100000002", "1100000000", "1", "100000000")
    rules, before = len(zone.rows("acl")), (report(zone, "accounting", -1, -1), bills(zone))
    assert "<HOURS>24</HOURS>" in before[1]
    assert purge(zone, "done") == 2
    assert vms(zone) == [HELD, ROUTER_VM]
    assert {key >> 32 for key, _ in zone.rows("vm_log")} <= {HELD, ROUTER_VM}
    assert len(zone.rows("acl")) == rules - 1
    assert (report(zone, "accounting", -1, -1), bills(zone)) == before
    assert zone.findings() == []
    assert zone.create() == ROUTER_VM + 1


def test_done_vms_are_chosen_by_their_end(zone):
    first = zone.known.now
    zone.known.now += DAY
    zone.act("terminate", HELD)
    assert purge(zone, "done", end=first) == 0
    assert purge(zone, "done", start=first + 1) == 1
    assert vms(zone) == [WEB, DONE, ROUTER_VM]


def test_a_done_vm_stays_until_a_fenced_host_has_removed_its_copy(zone):
    vm = zone.deploy(host=0)
    zone.declare()
    zone.advance()
    zone.evacuate(vm)
    zone.run()
    zone.act("terminate-hard", vm)
    assert zone.shown("vm", vm, "STATE") == ["6"]
    purge(zone, "done")
    assert vm in vms(zone)


def test_batches_are_bounded_and_the_zone_is_consistent_between_them(zone, monkeypatch):
    monkeypatch.setattr(purging, "VMS_MAX", 2)
    monkeypatch.setattr(purging, "ROWS_MAX", 5)
    restart(zone, 4)
    zone.act("terminate-hard", WEB)
    left = len(zone.rows("vm_log")) + len(zone.rows("vm_history"))
    for _ in batches(zone, "done"):
        left, before = len(zone.rows("vm_log")) + len(zone.rows("vm_history")), left
        assert before - left <= 5
        assert zone.findings() == []
    assert vms(zone) == [HELD, ROUTER_VM]


def test_history_is_cut_to_two_records_and_the_vm_goes_on(zone):
    restart(zone, 6)
    before = report(zone, "accounting", -1, -1)
    assert purge(zone, "history-by-creation", start=zone.known.now) == 0
    assert purge(zone, "history-by-creation") == 5
    assert records(zone) == [5, 6]
    assert zone.call("vm.log", WEB).count("<ENTRY>") == purging.LOG_LINES_KEPT
    assert report(zone, "accounting", -1, -1) == before
    restart(zone, 1)
    assert records(zone) == [5, 6, 7]
    assert zone.findings() == []


def test_history_of_one_vm_is_chosen_by_the_times_of_its_records(zone):
    began = zone.known.now
    restart(zone, 6)
    assert purge(zone, "history", vm=HELD) == 0
    assert purge(zone, "history", began + DAY, began + 3 * DAY + 1, vm=WEB) == 2
    assert records(zone) == [0, 3, 4, 5, 6]


def test_accounting_goes_by_whole_months_that_cannot_be_billed_again(zone):
    restart(zone, 1)
    zone.known.now = DECEMBER + 9 * DAY
    restart(zone, 1)
    with zone.known.draft() as draft:
        draft.put(IMPORTED, ImportedBill(12 * 2023, 7, ALICE.uid, ALICE.gid, "<SHOWBACK/>"))
    december = bills(zone, 12)
    assert all((bills(zone, 1), bills(zone, 11), december))
    assert purge(zone, "accounting", end=DECEMBER - 1) == 1
    assert bills(zone, 11)
    assert purge(zone, "accounting") == 2
    assert bills(zone) == december
    assert zone.findings() == []


def test_purged_accounting_does_not_come_back_with_the_purge_of_its_vm(zone):
    zone.known.now = DECEMBER
    assert (purge(zone, "accounting"), purge(zone, "done")) == (1, 1)
    assert f"<OID>{DONE}</OID>" not in report(zone, "accounting", -1, -1)


def test_the_record_of_a_vm_that_was_edited_to_done_is_closed(zone):
    with zone.known.draft() as draft:
        vm = draft.edit(Vm, WEB)
        vm.state, vm.lcm_state, vm.etime = 6, 0, zone.known.now + DAY
    zone.repair_all()
    assert purge(zone, "done") == 2
    zone.known.now = vm.etime
    assert f"<ETIME>{vm.etime}</ETIME>" in report(zone, "accounting", -1, -1)
    assert zone.findings() == []


def test_a_report_survives_a_purge_between_its_parts(zone, monkeypatch):
    monkeypatch.setattr("oned.resources.usage.accounting.selection._BATCH", 1)
    parts = zone.call("vmpool.accounting", -2, -1, -1).parts()
    assert "<OID>0</OID>" in next(parts)
    zone.known.now = DECEMBER
    purge(zone, "accounting")
    assert "".join(parts) == ""


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (("all", "0", "1", "", -1), "must be one of"),
        (("done", "2", "1", "", -1), "before the start"),
        (("done", "yesterday", "1", "", -1), "seconds since 1970"),
        (("history", "0", "1", "", 99), r"virtual machine \[99\]"),
        (("accounting", "0", "1", "", 0), "for all VMs"),
    ],
)
def test_wrong_parameters_are_refused(zone, arguments, message):
    with pytest.raises(Failure, match=message):
        zone.call("zone.purge", *arguments)


def test_oneadmins_group_is_not_enough(zone):
    zone.call("user.chgrp", ALICE.uid, 0)
    admin = replace(ALICE, gid=0, groups=frozenset({0}))
    with pytest.raises(Failure, match="Only user oneadmin"):
        zone.call("zone.purge", "done", "0", "1", "", -1, caller=admin)
