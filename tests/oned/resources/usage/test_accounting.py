"""Accounting records, showback, and searches of the VM pool."""

from contextlib import closing

import pytest
from lxml import etree

from oned.config import parse_config
from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.usage.accounting import months, selection
from oned.resources.vms.model import HistoryRecord, Outline, Vm
from tests.oned.resources.support.accounting import HOUR, accounted, after, listed
from tests.oned.resources.support.decisions import ALICE, Known
from tests.oned.resources.support.life_cycle import SMALL, Cloud

NEW_YEAR = 1_704_067_200  # 2024
START = NEW_YEAR - 100 * HOUR
PRICES = "DEFAULT_COST=[CPU_COST=2, MEMORY_COST=0.25, DISK_COST=0.5] SHOWBACK_CPU_PER_VCPU=0\n"
ALWAYS = (-1, -1, -1, -1)


@pytest.fixture
def cloud():
    with closing(Known()) as known:
        known.now, known.config = START, parse_config(PRICES)
        yield Cloud(known)


def billed(cloud, paths):
    return listed(cloud, paths, "vmpool.showback", -2, *ALWAYS)


def restart(cloud, hours=1):
    after(cloud, hours, "action", "poweroff", 0)
    after(cloud, 1, "action", "resume", 0)


def test_each_owner_pays_for_and_sees_their_own_time(cloud):
    cloud.start()
    after(cloud, 2, "chown", 0, 0, 0)
    after(cloud, 3)
    assert accounted(cloud, "VM/UNAME ACTION") == ["alice 31", "oneadmin 0"]
    assert accounted(cloud, "SEQ", caller=ALICE) == accounted(cloud, "SEQ", flag=2) == ["0"]
    assert accounted(cloud, "SEQ", flag=0, caller=ALICE) == []
    assert billed(cloud, "UNAME HOURS RHOURS TOTAL_COST") == ["alice 2 2 66", "oneadmin 3 3 99"]
    assert listed(cloud, "UID", "vmpool.showback", -2, *ALWAYS, caller=ALICE) == ["2"]
    cloud.admin("vm.chmod", 0, *[-1] * 6, 1, -1, -1)
    assert accounted(cloud, "SEQ", caller=ALICE) == ["0", "1"]


def test_chown_during_an_operation_keeps_its_times(cloud):
    cloud.start()
    cloud.act("poweroff")
    after(cloud, 1, "chown", 0, 0, 0)
    after(cloud, 2, "chown", 0, 2, 1)
    after(cloud, 4)
    assert billed(cloud, "UNAME HOURS RHOURS") == ["alice 5 1", "oneadmin 2 0"]


def test_a_disk_counts_while_it_is_attached(cloud):
    cloud.start()
    after(cloud, 1, "attach", 0, TemplateArgument.parse("DISK=[TYPE=fs,SIZE=8,FORMAT=raw]"))
    after(cloud, 2, "detach", 0, 0)
    after(cloud, 4)
    assert accounted(cloud, "VM/TEMPLATE/DISK/SIZE") == ["-", "8", "-"]
    assert billed(cloud, "DISK_COST RHOURS") == ["8 7"]


def test_a_larger_disk_counts_from_its_reservation(cloud):
    cloud.start(f"{SMALL}DISK=[TYPE=fs,SIZE=8,FORMAT=raw]")
    after(cloud, 1)
    cloud.admin("vm.diskresize", 0, 0, "16")
    after(cloud, 1)
    after(cloud, 1)
    assert accounted(cloud, "VM/TEMPLATE/DISK/SIZE") == ["8", "16"]
    assert billed(cloud, "DISK_COST RHOURS") == ["20 3"]


def test_any_change_of_size_begins_a_record(cloud):
    cloud.start()
    after(cloud, 1)
    with cloud.known.draft() as draft:
        draft.edit(Vm, 0).spec.set("MEMORY", "256")
    after(cloud, 2)
    assert accounted(cloud, "VM/TEMPLATE/MEMORY") == ["128", "256"]
    assert billed(cloud, "MEMORY_COST RHOURS") == ["160 3"]


def test_a_resize_applies_from_then_on(cloud):
    cloud.start()
    after(cloud, 1, "action", "poweroff", 0)
    after(cloud, 1, "resize", 0, TemplateArgument.parse("CPU=1"), False)
    after(cloud, 4)
    assert accounted(cloud, "VM/TEMPLATE/CPU") == ["0.5", "1"]
    assert billed(cloud, "CPU_COST RHOURS") == ["10 1"]


@pytest.mark.parametrize("action", ["stop", "undeploy"])
def test_a_vm_without_a_host_is_free(cloud, action):
    cloud.start()
    after(cloud, 1, "action", action, 0)
    after(cloud, 2, "chown", 0, 0, 0)
    after(cloud, 2, "action", "resume", 0)
    cloud.schedule()
    after(cloud, 0)
    after(cloud, 8, "action", action, 0)
    after(cloud, 16, "action", "terminate", 0)
    assert billed(cloud, "UNAME HOURS RHOURS") == ["alice 1 1", "oneadmin 8 8"]


@pytest.mark.parametrize("live", [True, False])
def test_a_migration_counts_each_second_once(cloud, live):
    cloud.start()
    source = cloud.vm().record.hid
    cloud.admin("vm.migrate", 0, 1 - source, live, False, -1, 0)
    after(cloud, 1)
    after(cloud, 2)
    assert accounted(cloud, "HID ETIME") == [f"{source} {START + HOUR}", f"{1 - source} 0"]
    assert billed(cloud, "HOURS RHOURS") == ["3 3"]


@pytest.mark.parametrize("action", ["poweroff", "suspend"])
@pytest.mark.parametrize(("only_running", "cost"), [("NO", 15), ("YES", 1)])
def test_a_guest_that_is_off_does_not_run(cloud, action, only_running, cost):
    cloud.known.config = parse_config(f"{PRICES}SHOWBACK_ONLY_RUNNING={only_running}")
    cloud.start()
    after(cloud, 1, "action", action, 0)
    after(cloud, 6, "migrate", 0, 1 - cloud.vm().record.hid, False, False, -1, 0)
    after(cloud, 8, "action", "terminate", 0)
    after(cloud, 16)
    assert billed(cloud, "HOURS RHOURS CPU_COST") == [f"15 1 {cost}"]


@pytest.mark.parametrize("ending", [("action", "terminate-hard", 0), ("recover", 0, 3)])
def test_deleting_a_guest_that_is_off_adds_no_running_time(cloud, ending):
    cloud.start()
    after(cloud, 1, "action", "poweroff", 0)
    after(cloud, 2, *ending)
    after(cloud, 4)
    assert billed(cloud, "HOURS RHOURS") == ["3 1"]


@pytest.mark.parametrize("sorted_max", [1, 100])
def test_a_period_selects_the_records_that_overlap_it(cloud, monkeypatch, sorted_max):
    monkeypatch.setattr(selection, "SORTED_MAX", sorted_max)
    cloud.start()
    for hours in (1, 900, 30):
        restart(cloud, hours)
    spans = [tuple(map(int, each.split())) for each in accounted(cloud, "STIME ETIME")]
    assert len(spans) == 4
    for at in (start + shift for start, _ in spans for shift in (-1, 0, 1)):
        wanted = [str(start) for start, end in spans if start <= at < (end or 2**40)]
        assert accounted(cloud, "STIME", at, at + 1) == wanted


def test_records_are_rendered_without_building_their_models(cloud, monkeypatch):
    cloud.start()
    restart(cloud)
    for model in (Vm, HistoryRecord):
        monkeypatch.setattr(model, "parse", None)
    assert accounted(cloud, "SEQ VM/TEMPLATE/VMID") == ["0 0", "1 0"]


@pytest.mark.parametrize("hostname", ["usual", "a&b"])
def test_an_outline_has_the_values_of_its_record(hostname):
    names = ("stime", "etime", "pstime", "petime", "rstime", "retime", "estime", "eetime")
    times = dict(zip(names, range(11, 19), strict=True))
    record = HistoryRecord(
        oid=1, hostname=hostname, hid=2, cid=3, vm_mad="kvm", tm_mad="ssh", ds_id=4, **times
    )
    assert Outline.parse(record.to_xml()) == (1, 2, "ssh", tuple(times.values()))


def test_the_work_for_a_period_does_not_grow_with_other_records(cloud):
    def steps():
        counted = []
        cloud.known._connection.set_progress_handler(lambda: counted.append(1), 1)
        assert accounted(cloud, "SEQ", START, START + 1) == ["0"]
        assert len(accounted(cloud, "SEQ", cloud.known.now)) == 1
        cloud.known._connection.set_progress_handler(None, 1)
        return len(counted)

    cloud.start()
    restart(cloud)
    before = steps()
    for _ in range(40):
        restart(cloud)
    assert steps() < before + 40


@pytest.mark.parametrize("sorted_max", [1, 100])
def test_records_and_bills_are_filtered_by_host_and_group(cloud, monkeypatch, sorted_max):
    monkeypatch.setattr(selection, "SORTED_MAX", sorted_max)
    cloud.start()
    source = cloud.vm().record.hid
    after(cloud, 1, "migrate", 0, 1 - source, True, False, -1, 0)
    after(cloud, 2, "chown", 0, -1, 0)
    after(cloud, 4)

    def records(gid, hid):
        return listed(cloud, "SEQ", "vmpool.accounting", -2, -1, -1, gid, hid)

    assert [records(-1, source), records(-1, 1 - source)] == [["0"], ["1", "2"]]
    assert [records(1, -1), records(1, 1 - source), records(0, source)] == [["0", "1"], ["1"], []]
    assert listed(cloud, "GID HOURS", "vmpool.showback", -2, *ALWAYS, 0) == ["0 4"]
    assert billed(cloud, "GID HOURS") == ["1 3", "0 4"]


def test_the_work_for_a_host_or_tenant_does_not_grow_with_others(cloud):
    def steps():
        counted = []
        cloud.known._connection.set_progress_handler(lambda: counted.append(1), 1)
        assert listed(cloud, "OID", "vmpool.accounting", -2, -1, -1, -1, host) == ["0"]
        assert accounted(cloud, "OID", caller=ALICE) == ["0"]
        cloud.known._connection.set_progress_handler(None, 1)
        return len(counted)

    host = cloud.vm(cloud.start()).record.hid
    cloud.admin("vm.allocate", TemplateArgument.parse(SMALL), True)
    after(cloud, 0, "deploy", 1, 1 - host, False, -1, "")
    before = steps()
    for _ in range(40):
        after(cloud, 1, "action", "poweroff", 1)
        after(cloud, 1, "action", "resume", 1)
    assert steps() < before + 40


def test_an_open_record_has_the_attributes_that_it_keeps_at_its_end(cloud):
    def spec():
        answer = "".join(cloud.admin("vmpool.accounting", -2, -1, -1).parts())
        return etree.tostring(etree.fromstring(f"<ALL>{answer}</ALL>").find("*/VM/TEMPLATE"))

    cloud.start(f'{SMALL}VCPU=1 CONTEXT=[A="]<CPU>9</CPU>"] DISK=[TYPE=fs,SIZE=8,NOTE="[x]"]')
    opened = spec()
    after(cloud, 1, "chown", 0, 0, 0)
    assert opened == spec()
    names = [element.tag for element in etree.fromstring(opened)]
    assert names == ["CPU", "DISK", "MEMORY", "TM_MAD_SYSTEM", "VCPU", "VMID"]


def test_own_prices_win(cloud):
    for price in ("", "CPU_COST=0", "CPU_COST=7"):
        cloud.schedule(cloud.admin("vm.allocate", TemplateArgument.parse(SMALL + price), False))
    after(cloud, 1)
    assert billed(cloud, "CPU_COST") == ["1", "0", "3.50"]


@pytest.mark.parametrize(
    ("call", "error"),
    [
        (("accounting", -2, 2, 1), "before the start"),
        (("accounting", -2, -5, -1), "since 1970"),
        (("accounting", -9, -1, -1), "filter"),
        (("showback", -2, 13, 2024, -1, -1), "13/2024"),
        (("accounting", -2, -1, -1, -1, -2), "host"),
        (("showbacktotals", "host", -2, *ALWAYS), "user"),
        (("calculateshowback", 2, 2024, 1, 2024), "before the first"),
        (("monitoring", -2, -2), "seconds"),
        *[(("info", -2, -1, -1, -1, it), "search") for it in ("NAME=a", "VM.A/B=c", "a" * 1025)],
    ],
)
def test_bad_arguments_are_refused(cloud, call, error):
    with pytest.raises(Failure, match=error):
        cloud.admin(f"vmpool.{call[0]}", *call[1:])


@pytest.mark.parametrize(
    ("query", "names"),
    [
        ("VM.NAME=eb", ["web2", "web1"]),
        ("web1", ["web1"]),
        ("VM.NAME=w%2&VM.TEMPLATE.MEMORY=128", ["web2"]),
        ("VM.USER_TEMPLATE.TAG[*].A=db", ["db"]),
        ("VM.USER_TEMPLATE.TAG[0].A=db", []),
        ("VM.USER_TEMPLATE=db", ["db"]),
        ("VM.NAME=*", []),
    ],
)
def test_search(cloud, query, names):
    cloud.admin("vm.allocate", TemplateArgument.parse(f"{SMALL}NAME=web1-of-another"), False)
    for name in ("web1", "db", "web2"):
        cloud.create(f"{SMALL}NAME={name}\nTAG=[A=x]\nTAG=[A={name}]")
    assert listed(cloud, "NAME", "vmpool.info", -2, -1, -1, -1, query, caller=ALICE) == names


def test_pages_of_a_search_count_matches(cloud):
    for name in ("web", "db") * 3:
        cloud.create(f"{SMALL}NAME={name}")
    pages = [listed(cloud, "ID", "vmpool.info", -2, at, -2, -1, "VM.NAME=web") for at in (0, 2)]
    assert pages == [["4", "2"], ["0"]]


def test_a_purge_by_a_wrong_clock_does_not_stop_the_bills(cloud):
    cloud.start()
    after(cloud, 400 * 24)
    cloud.admin("zone.purge", "accounting", "0", str(cloud.known.now - 365 * 24 * HOUR), "", -1)
    cloud.known.now = START + 3 * HOUR
    assert billed(cloud, "MONTH HOURS") == ["12 3"]
    assert not cloud.known.decide(months.are_terms_recorded)
    cloud.known.decide(months.record_terms)
    cloud.known.now = NEW_YEAR + HOUR
    assert billed(cloud, "MONTH HOURS") == ["12 100", "1 1"]


def test_times_from_the_future_are_limited_when_read_and_not_rewritten(cloud):
    cloud.start()
    after(cloud, 400 * 24, "chown", 0, 0, 0)
    bills, later = billed(cloud, "UNAME MONTH HOURS"), cloud.known.now
    cloud.known.now = now = START + 3 * HOUR
    assert listed(cloud, "UNAME HOURS", "vmpool.showback", -2, *ALWAYS) == ["alice 3"]
    times = listed(cloud, "STIME ETIME", "vmpool.accounting", -2, -1, -1)
    assert times == [f"{START} {now}", f"{now} 0"]
    cloud.known.now = later
    assert listed(cloud, "UNAME MONTH HOURS", "vmpool.showback", -2, *ALWAYS) == bills


def test_a_record_keeps_the_labels_and_the_shortest_attributes_that_fit(cloud):
    cloud.start()
    text = f"LABELS={'l' * 17_000} A={'a' * 8000} B=[X={'b' * 7000}] C={'c' * 4000} C={'c' * 5000}"
    cloud.admin("vm.update", 0, TemplateArgument.parse(text), 0)
    after(cloud, 2, "chown", 0, 0, 0)
    cloud.admin("vm.update", 0, TemplateArgument.parse("D=d"), 0)
    answer = "".join(cloud.admin("vmpool.accounting", -2, -1, -1).parts())
    assert [it for it in ("LABELS", "A", "B", "C") if f"<{it}>" in answer] == ["LABELS", "A", "B"]


def test_a_record_keeps_the_user_template_of_its_time(cloud):
    cloud.start()
    text = f'CENTER=a LARGE={"x" * 20_000} PIN=1234 USER_INPUTS=[PIN="M|password|Your PIN"]'
    cloud.admin("vm.update", 0, TemplateArgument.parse(text), 1)
    after(cloud, 2, "chown", 0, 0, 0)
    cloud.admin("vm.update", 0, TemplateArgument.parse("CENTER=b"), 0)
    assert accounted(cloud, "VM/USER_TEMPLATE/CENTER") == ["a", "b"]
    answer = "".join(cloud.admin("vmpool.accounting", -2, -1, -1).parts())
    assert "LARGE" not in answer
    assert "[1234]" not in answer
