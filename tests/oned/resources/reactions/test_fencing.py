"""The decisions of fencing and failover, with the hosts' answers given by the test."""

from dataclasses import replace

import pytest
from lxml import etree

from oned.agent.formats import mount_table
from oned.config.settings import HaSettings
from oned.model.calls.failures import Failure
from oned.model.tables import orders
from oned.resources.hosts import fences, records
from oned.resources.hosts.model import Host
from oned.resources.reactions import results
from oned.resources.reactions.fencing import phases
from oned.resources.reactions.fencing.silence import Silence
from oned.resources.vms.ha import autostart
from oned.resources.vms.scheduler import rescheduling
from oned.resources.zone.restores import takeovers
from tests.oned.resources.support.fencing_zone import CEPH, LOCAL, SHARED, A, B, C, Zone


@pytest.fixture
def zone(known):
    return Zone(known)


def test_a_vm_moves_only_after_a_fence_agent_has_succeeded(zone):
    zone.deploy()
    zone.lose()
    zone.advance()
    zone.answer("fence@b", "failed", message="wrong password")
    zone.evacuate()
    assert zone.where() == ("UNKNOWN", "a")
    assert "Powering off a failed host from kvm-b: wrong password" in zone.call(
        "host.info", A, False
    )
    zone.advance()
    assert zone.run() == "fence@c"
    zone.evacuate()
    assert (zone.run(), zone.where()) == ("take-over@b boot@b", ("RUNNING", "b"))
    assert Host.load(zone.known, A).share["CPU_USAGE"] == 0


@pytest.mark.parametrize(
    ("message", "seconds"), [("no such file", 120), ('Failed to get "write" lock', 360)]
)
def test_a_restart_waits_longer_for_the_locks_of_the_dead_host(zone, message, seconds):
    zone.deploy()
    zone.declare()
    zone.evacuate()
    zone.answer("take-over@b")
    waited = 0
    while zone.answer("boot@b", "failed", message=message) and "pause@b" in zone.sent():
        waited += zone.sent()["pause@b"].order["work"]["seconds"]
        zone.answer("pause@b")
    assert (waited, zone.where()) == (seconds, ("BOOT_FAILURE", "b"))


def test_the_cluster_names_hosts_with_unsafe_mounts(zone):
    (warning,) = mount_table.warnings("nas:/ds /ds nfs rw,vers=3 0 0", ["/ds"])
    with zone.known.draft() as draft:
        draft.edit(Host, B).template.set("WARNING", warning)
    shown = etree.fromstring(zone.call("cluster.ha", 0))
    assert shown.xpath("HOST[UNSAFE_MOUNTS='YES']/NAME/text()") == ["kvm-b"]


def test_the_secrets_of_the_device_are_decrypted_only_for_sending(zone):
    zone.deploy()
    zone.advance()
    order = zone.sent()["fence@b"].order
    stored = f"{order}{Host.load(zone.known, A).body()}"
    assert not [it for it in ("hunter2", "192.0.2.1") if it in stored]
    work = zone.known.decide(results.decrypted, order)["work"]
    assert work["options"] == {"ip": "192.0.2.1", "password": "hunter2"}


@pytest.mark.parametrize(
    ("policies", "datastore", "is_fenced"),
    [
        (("NONE", "", ""), SHARED, False),
        (("RESTART", "", ""), SHARED, True),
        (("RESTART", "NONE", ""), SHARED, False),
        (("NONE", "NONE", "RESTART"), SHARED, True),
        (("RESTART", "RESTART", "NONE"), SHARED, False),
        (("RESTART", "", ""), LOCAL, False),
        (("RECREATE", "", ""), LOCAL, True),
    ],
)
def test_a_host_is_fenced_only_if_a_vm_would_move(zone, policies, datastore, is_fenced):
    zone.known.config = replace(zone.known.config, ha=HaSettings(policy=policies[0]))
    zone.update("cluster", f'HA_POLICY="{policies[1]}"')
    zone.deploy(f'HA_POLICY="{policies[2]}"', datastore)
    zone.advance()
    assert bool(zone.sent()) == is_fenced


@pytest.mark.parametrize("executor_dies", [False, True])
def test_a_host_returns_only_when_no_fence_order_can_act(zone, executor_dies):
    zone.deploy()
    zone.advance()
    late = zone.sent()["fence@b"]
    zone.advance(silent=(A, B))
    zone.answer("fence@c")
    zone.advance(silent=(B,))
    zone.known.decide(results.finish, late, {"outcome": "done"})
    zone.advance(silent=(B,))
    assert zone.phase() == "RETURNING"
    with pytest.raises(Failure, match=r"Host \[0\] is fenced"):
        zone.deploy()
    if executor_dies:
        zone.declare(B)
    else:
        zone.answer("withdraw@b")
    zone.advance(silent=())
    assert (zone.phase(), zone.sent()) == (None, {})


def test_a_fenced_host_gets_no_work_and_a_returning_one_loses_no_vm(zone):
    zone.deploy()
    zone.deploy()
    zone.declare()
    zone.call("vm.action", "resume", 0)
    assert not zone.sent()
    zone.evacuate(1)
    zone.run()
    zone.advance(silent=())
    zone.evacuate(0)
    assert zone.run() == "release@a"
    zone.advance(silent=())
    assert zone.run() == "boot@a"


def test_the_blocklist_stays_until_the_old_domains_are_gone(zone):
    zone.update("cluster", "HA_BLOCKLIST=YES")
    vms = zone.deploy("", CEPH), zone.deploy("HA_BLOCKLIST=NO", CEPH), zone.deploy("", SHARED)
    zone.lose()
    zone.advance()
    assert list(zone.sent()) == ["fence@b"]
    zone.seconds = phases.BLOCKLIST_AFTER_SECONDS
    zone.advance()
    assert zone.sent()["blocklist-add@b"].order["work"]["addresses"] == ["10.0.0.1"]
    zone.answer("blocklist-add@b")
    zone.answer("fence@b", "failed")
    for vm in vms:
        zone.evacuate(vm)
    zone.run()
    assert list(map(zone.where, vms)) == [("RUNNING", "b"), ("UNKNOWN", "a"), ("UNKNOWN", "a")]
    for _ in vms[:2]:
        zone.advance(silent=())
        assert list(zone.sent()) == ["release@a"]
        zone.answer("release@a")
    zone.advance(silent=())
    assert zone.run() == "blocklist-remove@b"
    zone.advance(silent=())
    assert (zone.run(), zone.where(1)) == ("boot@a delete@a", ("RUNNING", "a"))


def test_the_blocklist_needs_the_clusters_consent(zone):
    zone.update("host", 'FENCE_AGENT=""')
    zone.deploy("HA_BLOCKLIST=YES", CEPH)
    zone.advance()
    assert zone.phase() is None


def test_a_late_removal_cannot_undo_a_new_blocklist_entry(zone):
    zone.update("host", 'FENCE_AGENT=""')
    zone.update("cluster", "HA_BLOCKLIST=YES")
    zone.deploy("", CEPH)
    for silent in ((A,), ()):
        zone.advance(silent=silent)
        zone.run()
    zone.advance(silent=())
    assert list(zone.sent()) == ["blocklist-remove@b"]
    zone.advance()
    assert zone.run() == "withdraw@b"
    zone.advance()
    assert zone.run() == "blocklist-add@b"


@pytest.mark.parametrize("state", ["UNKNOWN", "POWEROFF"])
@pytest.mark.parametrize("by_scheduler", [False, True])
def test_a_vm_without_a_policy_migrates_from_a_fenced_host(zone, state, by_scheduler):
    zone.deploy("HA_POLICY=NONE")
    if state == "POWEROFF":
        zone.call("vm.action", "poweroff", 0)
        zone.run()
    zone.declare()
    zone.evacuate()
    assert zone.where() == (state, "a")
    if by_scheduler:
        zone.call("vm.action", "resched", 0)
        zone.known.decide(rescheduling.carry_out, 0, C)
    else:
        zone.call("vm.migrate", 0, C, True, False, -1, 0)
    zone.run()
    assert zone.where() == (state.replace("UNKNOWN", "RUNNING"), "c")


def test_a_vm_with_local_disks_waits(zone):
    zone.deploy("", LOCAL)
    with pytest.raises(Failure, match="still counts as reachable"):
        zone.call("host.fenced", A)
    zone.declare()
    with pytest.raises(Failure, match="Its disks are on host kvm-a"):
        zone.evacuate()
    assert "".join(zone.call("vm.why", 0).parts()) == "<NOTE>Its disks are on host kvm-a</NOTE>"


def test_fencing_ends_a_retired_placement_so_that_the_host_can_be_deleted(zone):
    zone.deploy("HA_POLICY=NONE", LOCAL)
    zone.call("vm.migrate", 0, B, True, False, -1, 0)
    for name in ("receive@b", "send@a", "adopt@b"):
        zone.answer(name)
    zone.declare()
    zone.evacuate()
    zone.call("host.delete", A)
    for table in (orders.ROWS, records.LEFTOVERS, fences.FENCES):
        assert not table.find(zone.known)
    assert zone.where() == ("RUNNING", "b")


def test_a_forced_poweroff_waits_for_the_takeover_and_boots_nothing(zone):
    zone.deploy()
    zone.call("vm.action", "poweroff", 0)
    zone.declare()
    zone.evacuate()
    zone.call("vm.action", "poweroff-hard", 0)
    assert (zone.run(), zone.where()) == ("take-over@b destroy@b", ("POWEROFF", "b"))


@pytest.mark.parametrize(
    ("text", "action", "work"),
    [
        ("HA_POLICY=NONE", "", ""),
        ("HA_POLICY=NONE AUTOSTART=true", "", "boot@a"),
        ("", "", "boot@a"),
        ("AUTOSTART=no", "", ""),
        ("AUTOSTART=yes", "poweroff", ""),
        ("AUTOSTART=always", "poweroff", "boot@a"),
        ("AUTOSTART=always", "suspend", "checkpoint@a"),
    ],
)
def test_autostart(zone, text, action, work):
    zone.deploy(text, LOCAL)
    if action:
        zone.call("vm.action", action, 0)
        zone.run()
    assert zone.known.decide(autostart.candidates, A, "first") == []
    zone.known.decide(autostart.record, A, "first")
    assert zone.known.decide(autostart.candidates, A, "first") is None
    assert zone.known.decide(autostart.candidates, A, "second") == [0]
    zone.known.decide(autostart.start, 0, A)
    assert zone.run() == work


def test_a_hosts_word_of_a_takeover_stops_fencing_and_restarts(zone):
    zone.deploy()
    zone.known.decide(takeovers.note_refusal, "kvm-c", {"history": "", "endpoint": ""})
    with pytest.raises(Failure, match="another zone has taken over"):
        zone.known.decide(autostart.start, 0, A)
    zone.lose()
    zone.advance()
    assert (zone.phase(), zone.sent()) == (None, {})
    zone.declare()
    with pytest.raises(Failure, match="another zone has taken over"):
        zone.evacuate()
    zone.known.decide(takeovers.withdraw, "kvm-c")
    zone.evacuate()
    assert (zone.run(), zone.where()) == ("take-over@b boot@b", ("RUNNING", "b"))


def test_headroom_counts_whole_vms(zone):
    def shown():
        return etree.fromstring(zone.call("cluster.ha", 0)).xpath(
            "*/CAN_LOSE_A_HOST/text() | */WITHOUT_ROOM/text()"
        )

    zone.update("cluster", "HA_POLICY=NONE")
    zone.deploy(cpu=3)
    zone.deploy(host=B, cpu=2)
    assert shown() == ["YES", "0", "0", "0"]
    zone.deploy(host=C, cpu=2)
    assert shown() == ["NO", "1", "0", "0"]


@pytest.mark.parametrize(
    ("hosts", "times", "may_fence"),
    [
        (2, [0], True),
        (2, [0, 1], False),
        (3, [0, 60], False),
        (3, [0, 61], True),
        (4, [0, 0], True),
        (3, [95], False),
    ],
)
def test_no_host_is_fenced_when_most_fall_silent_together(hosts, times, may_fence):
    silence = Silence(6)
    for oid, time in enumerate(times):
        silence.note(oid, time, is_confirmed=True)
    silence.review(0, range(hosts), 100)
    assert silence.may_fence(0, 0, 100) == may_fence


def test_a_broken_connection_alone_fences_no_host():
    silence = Silence(6)
    silence.note(0, 0, is_confirmed=False)
    assert not silence.may_fence(0, 0, 100)


def test_the_last_host_to_reconnect_after_an_outage_is_not_fenced():
    silence = Silence(6)
    for oid in (0, 1):
        silence.note(oid, 0, is_confirmed=True)
    silence.review(0, range(3), 100)
    silence.end(1)
    silence.review(0, range(3), 110)
    assert [silence.may_fence(0, 0, now) for now in (110, 130)] == [False, True]


@pytest.mark.parametrize(
    ("kind", "text", "message"),
    [
        ("host", "FENCE_AGENT=/usr/sbin/fence_ipmilan", "such as fence_ipmilan"),
        ("host", 'FENCE_PASSWORD="two\nlines"', "one line"),
        ("host", 'FENCE_OPTIONS=[PLUG="two\nlines"]', "one line"),
        ("host", "FENCE_OPTIONS=[ACTION=status]", "must not have ACTION"),
        ("host", "FENCE_PASSWROD=x", "Did you mean FENCE_PASSWORD"),
        ("cluster", "FENCE_PASSWORD=x", "belongs to a host"),
    ],
)
def test_wrong_settings_are_refused(zone, kind, text, message):
    zone.deploy()
    with pytest.raises(Failure, match=message):
        zone.update(kind, text)
