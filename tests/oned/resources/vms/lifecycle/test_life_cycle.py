"""A VM's life, decided without a server: calls and results of hosts in, rows and orders out."""

from contextlib import suppress

import pytest
from lxml import etree

from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.model.vm_states import State
from oned.resources.hosts import reports
from oned.resources.images import Image
from oned.resources.reactions import results
from oned.resources.vms.guest import halts, monitoring
from oned.resources.vms.guest.monitoring import WATCHED
from tests.oned.resources.support.decisions import ALICE
from tests.oned.resources.support.life_cycle import REPORT, SMALL, Cloud, _moves


@pytest.fixture
def cloud(known):
    return Cloud(known)


def test_history_and_log_tell_a_whole_life(cloud):
    cloud.start()
    cloud.act("poweroff")
    assert cloud.xml("vm.orders", 0).findtext("ORDER/NEXT") == "onevm poweroff --hard 0"
    cloud.answer("shutdown", running=False)
    cloud.act("resume")
    cloud.answer("boot", running=True)
    cloud.act("terminate-hard")
    cloud.answer("destroy", running=False)
    cloud.clean_up()
    records = cloud.xml("vm.info", 0, False).findall("HISTORY_RECORDS/HISTORY")
    assert [(it.findtext("SEQ"), it.findtext("ACTION")) for it in records] == [
        ("0", "19"),
        ("1", "28"),
    ]
    assert all(int(it.findtext("ETIME")) and int(it.findtext("RETIME")) for it in records)
    log = cloud.xml("vm.log", 0).xpath("ENTRY/MESSAGE/text()")
    assert log[0] == "created by alice; new state is PENDING"
    assert log[-1].endswith(" on node-0: order done; new state is DONE")


def test_the_result_of_a_replaced_order_changes_nothing(cloud):
    cloud.start()
    cloud.act("poweroff")
    soft = cloud.order()
    cloud.act("poweroff-hard")
    cloud.known.decide(results.finish, soft, {"outcome": "cancelled"})
    assert cloud.vm().lifecycle_state is State.SHUTDOWN_POWEROFF
    assert cloud.order().order["sequence"] > soft.order["sequence"]


@pytest.mark.parametrize("readonly", ["NO", "YES"])
def test_a_disk_that_was_not_saved_is_not_deleted_by_terminate(cloud, readonly):
    cloud.create_image()
    cloud.finish_image()
    cloud.start(f"{SMALL}DISK=[IMAGE_ID=0, READONLY={readonly}]")
    cloud.act("terminate")
    cloud.answer("shutdown", running=False)
    cloud.answer("save", "failed", message="No space\x00 ]]>", running=False)
    assert "SAVE: No space" in cloud.vm().template.get("ERROR")
    cloud.act("terminate-hard")
    cloud.answer("save", running=False)
    cloud.clean_up("failed")
    cloud.act("terminate")
    cloud.clean_up()
    assert not Image.load(cloud.known, 0).has_failed


def test_recover_believes_the_host_more_than_the_administrator(cloud):
    cloud.start()
    cloud.act("terminate")
    cloud.admin("vm.recover", 0, 1)
    cloud.answer("inspect", running=True)
    assert cloud.vm().lifecycle_state is State.RUNNING


def test_a_vm_is_recreated_only_after_its_host_has_confirmed(cloud):
    cloud.start()
    cloud.admin("vm.recover", 0, 4)
    with pytest.raises(Failure, match="not available for state CLEANUP_RESUBMIT"):
        cloud.admin("vm.deploy", 0, 1, False, -1, "")
    cloud.clean_up()
    cloud.admin("vm.deploy", 0, 1, False, -1, "")
    assert (cloud.host(0).vms, cloud.host(1).vms) == (set(), {0})


@pytest.mark.parametrize(("running", "state"), [(True, State.RUNNING), (False, State.POWEROFF)])
def test_a_report_leads_to_an_inspection_which_decides(cloud, running, state):
    cloud.start()
    assert cloud.known.decide(monitoring.suspects, 0, REPORT) == [0]
    cloud.known.decide(monitoring.compare, 0, 0, REPORT)
    cloud.answer("inspect", running=running)
    assert cloud.vm().lifecycle_state is state


def test_a_vm_waits_for_its_image(cloud):
    cloud.create_image()
    cloud.schedule(cloud.create(SMALL + "DISK=[IMAGE_ID=0]"))
    assert cloud.vm().lifecycle_state is State.CLONING
    cloud.finish_image()
    cloud.schedule()
    assert cloud.vm().lifecycle_state is State.PENDING


def test_resume_needs_running_quota(cloud):
    cloud.admin("user.quota", 2, TemplateArgument.parse("VM=[RUNNING_VMS=1]"))
    cloud.start()
    cloud.act("poweroff-hard")
    cloud.answer("destroy", running=False)
    cloud.start()
    with pytest.raises(Failure, match="limit of 1 reached for RUNNING_VMS"):
        cloud.act("resume")


@pytest.mark.parametrize("detour", [(), ("vm.action", "terminate", 0), ("vm.recover", 0, 3)])
def test_recreating_needs_running_quota_but_terminating_does_not(cloud, detour):
    cloud.admin("user.quota", 2, TemplateArgument.parse("VM=[RUNNING_VMS=1]"))
    cloud.start()
    cloud.act("poweroff-hard")
    cloud.answer("destroy", running=False)
    cloud.start()
    if detour:
        cloud.admin(*detour)
    with pytest.raises(Failure, match="limit of 1 reached for RUNNING_VMS"):
        cloud.admin("vm.recover", 0, 4)
    cloud.admin("user.quota", 2, TemplateArgument.parse("VM=[RUNNING_VMS=2]"))
    cloud.admin("vm.recover", 0, 4)
    assert cloud.used("RUNNING_VMS") == 2


def test_a_halt_leaves_an_earlier_error(cloud):
    cloud.start()
    cloud.admin("vm.update", 0, TemplateArgument.parse("ERROR=earlier"), 1)
    running = REPORT | {"domains": {"one-0": cloud.vm().deploy_id}, "halted": {}}
    cloud.known.decide(halts.compare, 0, 0, running | {"halted": {"one-0": "paused (user)"}})
    assert cloud.vm().template.get("ERROR").startswith("earlier | ")
    cloud.known.decide(halts.compare, 0, 0, running)
    assert cloud.vm().template.get("ERROR") == "earlier"


def test_a_halt_is_logged_once_and_shown_while_it_lasts(cloud):
    cloud.start()
    with pytest.raises(Failure, match="not available for state RUNNING"):
        cloud.act("resume")
    running = REPORT | {"domains": {"one-0": cloud.vm().deploy_id}, "halted": {}}
    paused = running | {"halted": {"one-0": "paused (user)"}}
    for _ in range(2):
        assert cloud.known.decide(halts.suspects, 0, paused) == [0]
        cloud.known.decide(halts.compare, 0, 0, paused)
    assert cloud.vm().template.get("ERROR").endswith("The domain is paused (user)")
    cloud.act("reboot")
    cloud.answer("reboot", "failed", message="The domain is paused (user)", running=True)
    cloud.act("resume")
    assert cloud.order().order["work"]["wake"]
    cloud.answer("inspect", running=True)
    assert cloud.known.decide(halts.suspects, 0, running) == [0]
    cloud.known.decide(halts.compare, 0, 0, running)
    assert (cloud.vm().lifecycle_state, cloud.vm().template.get("ERROR")) == (State.RUNNING, "")
    assert cloud.xml("vm.log", 0).xpath("ENTRY/MESSAGE[contains(., 'MONITOR')]/text()") == [
        "MONITOR: The domain is paused (user)",
        "MONITOR: The domain is running again",
    ]


def test_a_forced_destroy_is_logged(cloud):
    cloud.start()
    cloud.act("poweroff")
    cloud.answer("shutdown", running=False, warning="It was destroyed")
    warnings = cloud.xml("vm.log", 0).xpath("ENTRY[SEVERITY='W']/MESSAGE/text()")
    assert warnings == ["SHUTDOWN: It was destroyed"]


def test_only_a_port_in_use_is_replaced_for_the_retry(cloud):
    cloud.schedule(cloud.create())
    cloud.answer("prepare", running=False)
    for message, port in (("No memory", "5900"), ("Failed to reserve port 5900", "5901")):
        cloud.answer("boot", "failed", message=message, running=False)
        cloud.admin("vm.recover", 0, 2)
        assert etree.XML(cloud.order().order["work"]["xml"]).xpath("//graphics/@port") == [port]


def test_the_right_of_an_operation_can_be_changed_for_a_user(cloud):
    cloud.create()
    with pytest.raises(Failure, match="ADMIN VM"):
        cloud.known(ALICE, "one.vm.recover", 0, 3)
    cloud.admin("user.update", 2, TemplateArgument.parse("VM_MANAGE_OPERATIONS=delete"), 1)
    cloud.known(ALICE, "one.vm.recover", 0, 3)
    assert cloud.vm().lifecycle_state is State.DONE


@pytest.mark.parametrize("verb", ["update", "rename"])
def test_update_and_rename_can_be_reserved_for_administrators(cloud, verb):
    def change(text):
        arguments = (TemplateArgument.parse(f"A={text}"), 1) if verb == "update" else (text,)
        cloud.known(ALICE, f"one.vm.{verb}", 0, *arguments)

    cloud.create()
    change("first")
    cloud.admin("user.update", 2, TemplateArgument.parse(f"VM_ADMIN_OPERATIONS={verb}"), 1)
    with pytest.raises(Failure, match="ADMIN VM"):
        change("second")


def test_vms_are_spread_until_the_hosts_are_full(cloud):
    text = "CPU=1\nMEMORY=16"
    assert [cloud.vm(cloud.start(text)).current_history.hid for _ in range(4)] == [0, 1, 0, 1]
    with pytest.raises(Failure, match="Not enough CPU on hosts: 0,1"):
        cloud.start(text)
    cloud.admin("cluster.update", 0, TemplateArgument.parse("RESERVED_CPU=-50%"), 1)
    cloud.schedule(4)
    assert cloud.vm(4).lifecycle_state is State.PROLOG


@pytest.mark.parametrize(
    "requirement",
    [
        *("ID = 1", r"ID=\"1\" | ID=\"7\"", r"NAME = \"*-1\" & ARCH = x86_64", "!(ID < 1)"),
        *("ID = 0 | ID = 1 & ID > 0", "MISSING != 1 | ID = 1", r"\"/HOST/ID\" @> 1"),
        "CURRENT_VMS != 9 & MAX_CPU > 100 & ID != 0",
    ],
)
def test_requirements_choose_the_host(cloud, requirement):
    assert (
        cloud.vm(cloud.start(f'{SMALL}SCHED_REQUIREMENTS="{requirement}"')).current_history.hid == 1
    )


@pytest.mark.parametrize("requirement", ["ID >= 1", "(ID = 1", "ID = 1)", "ID", "(" * 2000])
def test_a_wrong_requirement_is_explained(cloud, requirement):
    with pytest.raises(Failure, match="Error in SCHED_REQUIREMENTS"):
        cloud.start(f'{SMALL}SCHED_REQUIREMENTS="{requirement}"')


def test_vms_follow_their_host(cloud):
    cloud.schedule(cloud.create())
    cloud.admin("host.rename", 0, "renamed")
    cloud.admin("cluster.addhost", cloud.admin("cluster.allocate", "rack"), 0)
    assert (cloud.vm().current_history.hostname, cloud.vm().current_history.cid) == ("renamed", 100)
    assert cloud.order().target.host == "renamed"


def test_a_host_lists_strays_and_cannot_change_its_driver(cloud):
    cloud.start()
    domains = dict.fromkeys(("one-0", "one-9", "other"), "")
    found = {"domains": domains, "directories": ["0/0", "0/9"], "attributes": {"VM_MAD": "dummy"}}
    cloud.known.decide(reports.record, 0, REPORT | found)
    shown = map(cloud.host().template.get, ("ZOMBIES", "WILDS", "ORPHANS", "VM_MAD"))
    assert list(shown) == ["one-9", "other", "0/9", "kvm"]


def _explore(cloud, seen: set) -> None:
    state, row = cloud.vm().lifecycle_state, cloud.order()
    is_placed = state not in (State.PENDING, State.HOLD, State.DONE)
    if is_placed and state not in WATCHED and not state.name.endswith("FAILURE"):
        assert row, f"{state} waits for nothing"
    assert is_placed or not row
    assert cloud.host().share["CPU_USAGE"] == 50 * is_placed
    assert cloud.used("RUNNING_CPU") == 0.5 * (state not in (State.POWEROFF, State.DONE))
    if (situation := (state, row and row.order["work"]["action"])) in seen:
        return
    seen.add(situation)
    for move in _moves(cloud):
        cloud.known.rows("SAVEPOINT move")
        with suppress(Failure):
            move()
            _explore(cloud, seen)
        cloud.known.rows("ROLLBACK TO move")
        cloud.known.rows("RELEASE move")


def test_in_every_state_an_order_is_open_where_one_is_awaited_and_the_books_are_right(cloud):
    cloud.create()
    _explore(cloud, seen := set())
    assert " ".join(sorted({state.name for state, _ in seen})) == (
        "BOOT BOOT_FAILURE BOOT_POWEROFF BOOT_UNKNOWN CLEANUP_DELETE CLEANUP_RESUBMIT DONE EPILOG"
        " EPILOG_FAILURE HOLD PENDING POWEROFF PROLOG PROLOG_FAILURE RUNNING SHUTDOWN"
        " SHUTDOWN_POWEROFF UNKNOWN"
    )


def test_raw_sql_is_refused_with_the_reason(cloud):
    cloud.create()
    with pytest.raises(Failure, match="takes no raw SQL"):
        cloud.admin("system.sql")
