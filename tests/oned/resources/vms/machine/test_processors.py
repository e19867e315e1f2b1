"""A guest's memory stays with its CPU vendor, and with host-passthrough on its physical model."""

import pytest

from oned.agent.linux import probes
from oned.agent.protocol.guests import Booted
from oned.model.calls.failures import Failure
from oned.resources.vms.machine import booted
from oned.resources.vms.machine.processors import Processor
from oned.resources.vms.model import Vm
from tests.oned.resources.support.decisions import ALICE
from tests.oned.resources.support.fencing_zone import SHARED
from tests.oned.resources.support.scheduling_zone import Zone, parse

INTEL, AMD, OTHER = range(3)
SAVE, POWEROFF = range(2)
SKYLAKE = "CPU_VENDOR=Intel KVM_CPU_MODEL=Skylake-Server CPU_SIGNATURE=6-85-4"
ICELAKE = "CPU_VENDOR=Intel KVM_CPU_MODEL=Icelake-Server CPU_SIGNATURE=6-106-6"
ROME = "CPU_VENDOR=AMD KVM_CPU_MODEL=EPYC-Rome CPU_SIGNATURE=23-49-0"
PASSTHROUGH = "CPU_MODEL=[MODEL=host-passthrough]"
VENDOR = "No Intel CPU, on which the guest has booted"
MODEL = "No physical CPU model Skylake-Server, which host-passthrough has given the guest"


def equip(zone):
    for host, cpu in enumerate((SKYLAKE, ROME, ICELAKE)):
        zone.set("host", host, cpu)
    return zone


@pytest.fixture
def zone(known):
    return equip(Zone(known))


def migrate(zone, host, *, live=False, mode=SAVE, force=False, **caller):
    zone.call("vm.migrate", 0, host, live, False, -1, mode, force, **caller)
    zone.run()
    assert zone.hosts([0]) == [host]


def act(zone, *actions):
    for action in actions:
        zone.call("vm.action", action, 0)
        zone.run()


def recorded(zone, item="HOST_CPU"):
    return "".join(zone.shown("vm", 0, f"TEMPLATE/OS/BOOTED_{item}"))


@pytest.mark.parametrize("live", [True, False])
@pytest.mark.parametrize("text", ["", "CPU_MODEL=[MODEL=host-model]"])
def test_memory_stays_with_its_vendor(zone, live, text):
    zone.deploy(text, host=INTEL)
    with pytest.raises(Failure, match=f"{VENDOR}.*migrate --force"):
        migrate(zone, AMD, live=live)
    migrate(zone, OTHER, live=live)
    migrate(zone, AMD, mode=POWEROFF)
    assert recorded(zone) == "AMD"


def test_the_scheduler_and_its_plans_keep_the_vendor(zone):
    for _ in range(4):
        zone.deploy(host=INTEL)
    assert zone.next_host(0) == OTHER
    assert set(zone.optimize().values()) == {OTHER}


def test_a_checkpoint_stays_with_its_vendor(zone):
    zone.deploy(host=INTEL)
    act(zone, "suspend")
    with pytest.raises(Failure, match=VENDOR):
        migrate(zone, AMD)
    act(zone, "stop")
    with pytest.raises(Failure, match=f"{VENDOR}.*undeploy --hard"):
        zone.call("vm.deploy", 0, AMD, False, -1, "")
    act(zone, "resume")
    assert zone.why(0) == [None, VENDOR, None]


def test_a_suspended_guest_does_not_resume_on_a_new_processor(zone):
    zone.deploy(host=INTEL)
    act(zone, "suspend")
    zone.set("host", INTEL, ROME)
    with pytest.raises(Failure, match=f"{VENDOR}.*poweroff --hard"):
        act(zone, "resume")
    act(zone, "poweroff-hard", "resume")
    assert recorded(zone) == "AMD"


def test_a_snapshot_is_reverted_only_on_its_vendor(zone):
    zone.call("vm.allocate", parse("CPU=1 MEMORY=64 DISK=[TYPE=fs, SIZE=1, FORMAT=qcow2]"), True)
    zone.call("vm.deploy", 0, INTEL, False, SHARED, "")
    zone.run()
    zone.call("vm.snapshotcreate", 0, "before")
    zone.run()
    migrate(zone, AMD, mode=POWEROFF)
    with pytest.raises(Failure, match=VENDOR):
        zone.call("vm.snapshotrevert", 0, 0)
    migrate(zone, OTHER, mode=POWEROFF)
    zone.call("vm.snapshotrevert", 0, 0)


def test_a_guest_of_a_fenced_host_boots_on_any_vendor(zone):
    zone.deploy(PASSTHROUGH, host=INTEL)
    zone.declare(INTEL)
    zone.evacuate(host=AMD)
    zone.run()
    assert recorded(zone) == "AMD,EPYC-Rome,23-49-0"


@pytest.mark.parametrize("text", [PASSTHROUGH, "RAW=\"<cpu mode='host-passthrough'/>\""])
@pytest.mark.parametrize(
    ("other", "lack"),
    [
        (ICELAKE, MODEL),
        ("KVM_CPU_MODEL=Skylake-Server", None),
        ("KVM_CPU_MODEL=Skylake-Server-v3 CPU_SIGNATURE=6-85-4", None),
        ('KVM_CPU_MODEL="" CPU_SIGNATURE=""', None),
    ],
)
def test_passthrough_needs_the_same_model(zone, text, other, lack):
    zone.set("host", OTHER, other)
    zone.set("host", INTEL, text)
    zone.deploy(host=INTEL)
    assert zone.why(0)[AMD:] == [VENDOR, lack]


def test_passthrough_needs_each_feature_also_of_the_same_model(zone):
    zone.set("host", INTEL, 'GUEST_CPU_FEATURES="aes,mpx,vmx-ept"')
    zone.set("host", OTHER, f"{SKYLAKE} GUEST_CPU_FEATURES=aes")
    zone.deploy(PASSTHROUGH, host=INTEL)
    assert zone.why(0)[OTHER] == "No CPU feature mpx for the booted guest"


def test_an_unknown_vendor_blocks_nothing_and_is_no_way_around(zone):
    zone.set("host", OTHER, 'CPU_VENDOR=""')
    zone.deploy(host=INTEL)
    migrate(zone, OTHER, live=True)
    assert zone.why(0)[AMD] == VENDOR
    act(zone, "poweroff", "resume")
    migrate(zone, AMD, live=True)


def test_an_emulated_cpu_has_no_vendor(zone):
    for host in range(3):
        zone.set("host", host, "VM_MAD=qemu")
    zone.deploy(PASSTHROUGH, host=INTEL)
    assert zone.why(0)[AMD:] == [None, None]


@pytest.mark.parametrize(("text", "lack"), [("", None), (PASSTHROUGH, MODEL)])
def test_a_guest_without_a_record_has_the_cpu_of_its_host(known, text, lack):
    zone = Zone(known)
    zone.deploy(text, host=INTEL)
    equip(zone)
    assert recorded(zone) == ""
    assert zone.why(0)[AMD:] == [VENDOR, lack]
    act(zone, "stop")
    assert recorded(zone).startswith("Intel")


def test_without_a_record_the_present_host_counts(zone):
    zone.deploy(host=INTEL)
    with zone.known.draft() as draft:
        booted.record_processor(draft.edit(Vm, 0), Processor())
    assert recorded(zone) == ""
    with pytest.raises(Failure, match=VENDOR):
        migrate(zone, AMD, live=True)


@pytest.mark.parametrize("live", [True, False])
def test_a_forced_guest_then_has_the_cpu_of_its_new_host(zone, live):
    zone.set("host", INTEL, 'GUEST_CPU_FEATURES="aes,vmx"')
    zone.set("host", AMD, 'GUEST_CPU_FEATURES="aes,svm"')
    zone.deploy(PASSTHROUGH, host=INTEL)
    migrate(zone, AMD, live=live, force=True)
    assert (recorded(zone), recorded(zone, "CPU")) == ("AMD,EPYC-Rome,23-49-0", "+aes")
    with pytest.raises(Failure, match="No AMD CPU"):
        migrate(zone, INTEL, live=live)


def test_a_cancelled_forced_move_changes_no_record(zone):
    zone.deploy(host=INTEL)
    zone.call("vm.migrate", 0, AMD, False, False, -1, SAVE, True)
    zone.call("vm.recover", 0, 0)
    zone.run()
    assert (zone.hosts([0]), recorded(zone)) == ([INTEL], "Intel")


def test_who_may_migrate_may_not_force(zone):
    zone.deploy(host=INTEL)
    everybody, everything = 1 << 34, 1 << 34
    for kind, rights in ((1 << 36, 7), (1 << 37, 3)):
        zone.call("acl.addrule", f"{everybody:x}", f"{kind | everything:x}", f"{rights:x}", "")
    with pytest.raises(Failure, match="ADMIN HOST"):
        migrate(zone, AMD, force=True, caller=ALICE)
    migrate(zone, OTHER, caller=ALICE)


def test_the_booted_domain_overrides_the_prediction(zone):
    zone.set("host", INTEL, 'KVM_MACHINES="pc ubuntu" MACHINE_ALIASES="pc:pc-i440fx-6.2"')
    zone.deploy(host=INTEL)
    domain = Booted.parse(
        "<domain><os><type machine='pc-i440fx-jammy'/></os><cpu mode='host-passthrough'/></domain>"
    )
    with zone.known.draft() as draft:
        result = {"outcome": "done", "details": domain._asdict()}
        booted.record(draft.call, draft.edit(Vm, 0), booted.reported(result))
    assert recorded(zone, "MACHINE") == "pc-i440fx-jammy"
    assert zone.why(0)[OTHER] == MODEL


def test_the_agent_reports_the_vendor_and_signature():
    fields = {"vendor_id": "AuthenticAMD", "cpu family": "23", "model": "49", "stepping": "0"}
    assert probes.processor(fields) == {"CPU_VENDOR": "AMD", "CPU_SIGNATURE": "23-49-0"}
    assert probes.processor({"CPU implementer": "0x41"}) == {}
