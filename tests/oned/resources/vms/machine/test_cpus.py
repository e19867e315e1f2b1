"""A VM goes only to hosts that have its CPU: that of its last boot if it keeps its memory."""

import pytest
from lxml import etree

from oned.model.calls.failures import Failure
from oned.resources.vms.machine.booted import _store
from oned.resources.vms.model import Vm
from oned.template import cpu_models
from tests.oned.resources.support.scheduling_zone import Zone, parse

OLD, NEW, OTHER = range(3)
SAVE, POWEROFF = range(2)
OLD_CPU = 'KVM_CPU_MODELS="Penryn Nehalem" KVM_CPU_FEATURES="lahf_lm,ds"'
NEW_CPU = 'KVM_CPU_MODELS="Nehalem Westmere Haswell-noTSX" KVM_CPU_FEATURES="lahf_lm,pcid,smx"'
WESTMERE = "CPU_MODEL=[MODEL=Westmere]"
LACK = "No CPU model Westmere"


def mixed_zone(known):
    zone = Zone(known)
    for host, cpu in enumerate((OLD_CPU, NEW_CPU, OLD_CPU)):
        zone.set("host", host, cpu)
    return zone


@pytest.fixture
def zone(known):
    return mixed_zone(known)


def migrate(zone, host, *, live=False, mode=SAVE):
    zone.call("vm.migrate", 0, host, live, False, -1, mode)
    zone.run()
    assert zone.hosts([0]) == [host]


def act(zone, *actions):
    for action in actions:
        zone.call("vm.action", action, 0)
        zone.run()


def booted(zone):
    return "".join(zone.shown("vm", 0, "TEMPLATE/OS/BOOTED_CPU"))


@pytest.mark.parametrize(
    ("text", "lack"),
    [
        ("CPU_MODEL=[MODEL=westmere]", LACK),
        ('CPU_MODEL=[FEATURES="+AES,pcid"]', "No CPU feature aes,pcid"),
        ("CPU_MODEL=[MODEL=host-model, FEATURES=pcid]", "No CPU feature pcid"),
        (
            'CPU_MODEL=[MODEL=Haswell, FEATURES="-hle,-rtm"]',
            "No CPU feature aes,avx,avx2,bmi1,bmi2,...",
        ),
        (f"{WESTMERE} RAW=[DATA=\"<cpu mode='host-model'/>\"]", None),
        ("CPU_MODEL=[MODEL=Westmere, FEATURES=-aes]", None),
        ('CPU_MODEL=[FEATURES="sse4_1,sse4.2,sse3,lahf-lm,x2apic"]', None),
        ("CPU_MODEL=[MODEL=host-passthrough]", None),
        ("CPU_MODEL=[MODEL=qemu64]", None),
        ("OS=[ARCH=aarch64] CPU_MODEL=[MODEL=cortex-a57]", None),
        ("", None),
    ],
)
def test_a_first_boot_needs_the_model_and_features(zone, text, lack):
    vm = zone.call("vm.allocate", parse(f"CPU=1 MEMORY=64 {text}"), False)
    zone.call("vm.chown", vm, 2, 1)
    assert zone.why(vm) == [lack, None, lack]


def test_the_scheduler_and_deploy_name_the_missing_model(zone):
    assert zone.place(WESTMERE, WESTMERE) == [NEW, NEW]
    with pytest.raises(Failure, match="No CPU model EPYC on hosts: 0,1,2"):
        zone.place("CPU_MODEL=[MODEL=EPYC]")
    with pytest.raises(Failure, match=rf"cannot boot on host \[0\]: {LACK}. Choose another"):
        zone.deploy(WESTMERE, host=OLD)


@pytest.mark.parametrize(
    ("kind", "text", "lacks"),
    [
        ("host", WESTMERE, [LACK, None, None]),
        ("cluster", WESTMERE, [LACK, None, LACK]),
        ("zone", WESTMERE, [LACK, None, LACK]),
        ("cluster", "EVC_MODE=Westmere", [LACK, None, LACK]),
        ("host", f'{WESTMERE} KVM_CPU_MODELS=""', [None] * 3),
        ("host", f"{WESTMERE} KVM_CPU_MODEL=Westmere", [None] * 3),
        ("host", f"{WESTMERE} ARCH=aarch64", [None] * 3),
        ("host", f"{WESTMERE} EMULATOR=/opt/qemu", ["No CPU feature aes", None, None]),
        ("host", 'CPU_MODEL=[FEATURES=aes] KVM_CPU_FEATURES=""', [None] * 3),
        ("host", 'CPU_MODEL=[FEATURES="aes,ds"] GUEST_CPU_FEATURES=aes', [None] * 3),
    ],
)
def test_the_defaults_and_the_report_of_each_host_apply(zone, kind, text, lacks):
    zone.set(kind, 0, text)
    assert zone.why(zone.create()) == lacks


def test_an_emulator_is_refused_only_if_another_has_the_cpu(zone):
    for host, features in enumerate(("sse2", "sse2,aes", "sse2")):
        zone.set("host", host, f'VM_MAD=qemu KVM_CPU_FEATURES=aes GUEST_CPU_FEATURES="{features}"')
    assert zone.why(zone.create(WESTMERE)) == [LACK, None, LACK]
    assert zone.why(zone.create("CPU_MODEL=[FEATURES=aes]"))[OLD] == "No CPU feature aes"
    assert zone.why(zone.create("CPU_MODEL=[MODEL=EPYC]")) == [None] * 3
    vm = zone.deploy("CPU_MODEL=[MODEL=EPYC]", host=NEW)
    assert zone.why(vm)[OLD] == "No CPU feature aes for the booted guest"


@pytest.mark.parametrize("live", [True, False])
def test_memory_needs_the_cpu_of_the_last_boot(zone, live):
    zone.deploy("CPU_MODEL=[MODEL=Westmere, FEATURES=pcid]", host=NEW)
    zone.call("vm.updateconf", 0, parse("OS=[BOOTED_CPU=Nehalem]"), 1)
    zone.set("cluster", 0, "EVC_MODE=Nehalem")
    assert booted(zone) == "Westmere +pcid"
    with pytest.raises(Failure, match=f"{LACK} for the booted guest. Choose another"):
        migrate(zone, OLD, live=live)


def test_memory_does_not_need_the_cpu_of_the_next_boot(zone):
    zone.deploy(host=NEW)
    zone.set("cluster", 0, WESTMERE)
    with pytest.raises(Failure, match=LACK):
        migrate(zone, OLD, mode=POWEROFF)
    migrate(zone, OLD, live=True)


@pytest.mark.parametrize("mode", ["host-passthrough", "host-model"])
def test_a_guest_with_its_hosts_cpu_returns_until_it_boots_on_the_newer_host(zone, mode):
    zone.deploy(f"CPU_MODEL=[MODEL={mode}]", host=OLD)
    for host in (NEW, OLD, NEW):
        migrate(zone, host, live=True)
    act(zone, "poweroff", "resume")
    with pytest.raises(Failure, match="No CPU feature aes,avx,"):
        migrate(zone, OLD, live=True)
    migrate(zone, OLD, mode=POWEROFF)


def test_a_vm_does_not_resume_on_a_host_that_has_lost_its_cpu(zone):
    zone.deploy(WESTMERE, host=NEW)
    act(zone, "poweroff")
    zone.set("host", NEW, OLD_CPU)
    with pytest.raises(Failure, match=LACK):
        act(zone, "resume")


def test_a_checkpoint_stays_away_from_older_hosts(zone):
    zone.deploy(WESTMERE, host=NEW)
    act(zone, "suspend")
    with pytest.raises(Failure, match=LACK):
        migrate(zone, OLD)
    act(zone, "stop")
    with pytest.raises(Failure, match=f"{LACK}.*onevm undeploy --hard 0"):
        zone.call("vm.deploy", 0, OLD, False, -1, "")
    act(zone, "resume")
    assert [bool(reason) for reason in zone.why(0)] == [True, False, True]


def test_a_stopped_guest_without_a_record_keeps_the_cpu_of_its_former_host(zone):
    zone.deploy("CPU_MODEL=[MODEL=host-passthrough]", host=OLD)
    act(zone, "stop")
    cpu = booted(zone)
    with zone.known.draft() as draft:
        _store(draft.edit(Vm, 0), "BOOTED_CPU", "")
    zone.call("vm.deploy", 0, NEW, False, -1, "")
    assert booted(zone) == cpu != ""


@pytest.mark.parametrize("is_fenced", [False, True])
def test_rescheduling_and_restarts_skip_older_hosts(zone, is_fenced):
    zone.deploy(WESTMERE, host=NEW)
    if is_fenced:
        zone.declare(NEW)
    with pytest.raises(Failure, match=LACK):
        zone.next_host(0)
    zone.set("host", OTHER, NEW_CPU)
    assert zone.next_host(0) == OTHER


def test_a_guest_with_its_hosts_cpu_restarts_anywhere(zone):
    zone.deploy("CPU_MODEL=[MODEL=host-passthrough]", host=NEW)
    zone.declare(NEW)
    zone.evacuate(host=zone.next_host(0))
    zone.run()
    assert zone.where() == ("RUNNING", "a")


def test_a_model_that_boots_although_unlisted_restarts_on_a_like_host(known):
    zone = Zone(known)
    zone.deploy("CPU_MODEL=[MODEL=Haswell]", host=NEW)
    for host, cpu in enumerate((OLD_CPU, NEW_CPU, NEW_CPU)):
        zone.set("host", host, cpu)
    act(zone, "poweroff", "resume")
    zone.declare(NEW)
    assert zone.next_host(0) == OTHER


def test_a_model_that_no_host_lists_needs_only_its_instruction_sets(zone):
    """A nested host may lack `vme`. It then lists few models, but boots the default one."""
    features = ",".join(cpu_models.instruction_sets("Nehalem"))
    for host in (OLD, NEW, OTHER):
        zone.set("host", host, f'KVM_CPU_MODELS=qemu64 GUEST_CPU_FEATURES="{features}"')
    assert zone.why(zone.create("")) == [None] * 3
    assert zone.why(zone.create(WESTMERE)) == [LACK] * 3
    zone.set("host", NEW, "KVM_CPU_MODELS=Nehalem")
    assert zone.why(zone.create(""))[:OTHER] == ["No CPU model Nehalem", None]


def test_a_plan_skips_older_hosts(zone):
    zone.set("host", OTHER, NEW_CPU)
    for _ in range(4):
        zone.deploy(WESTMERE, host=NEW)
    assert set(zone.optimize().values()) == {OTHER}


def test_the_room_for_a_host_failure_counts_only_hosts_with_the_cpu(zone):
    def without_room():
        return etree.fromstring(zone.call("cluster.ha", 0)).xpath("*/WITHOUT_ROOM/text()")

    for text in ("", WESTMERE, WESTMERE, "CPU_MODEL=[MODEL=host-passthrough]"):
        zone.deploy(text, host=NEW)
    assert without_room() == ["0", "2", "0"]
    zone.set("host", OTHER, NEW_CPU)
    assert without_room() == ["0", "0", "0"]
    zone.deploy(host=OTHER, cpu=3)
    assert without_room() == ["0", "1", "0"]


def test_without_a_record_the_present_host_counts(zone):
    zone.deploy(WESTMERE, host=NEW)
    with zone.known.draft() as draft:
        _store(draft.edit(Vm, 0), "BOOTED_CPU", "")
    with pytest.raises(Failure, match=LACK):
        migrate(zone, OLD)
