"""resize, updateconf, updatenic and NIC aliases. The tests answer for the host."""

from contextlib import closing

import pytest

from oned.model.calls.failures import Code, Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.model.vm_states import State
from oned.resources.hosts import Host
from oned.resources.vms.definition import spellings
from oned.resources.vms.model import Vm
from tests.oned.resources.support.decisions import ALICE, ONEADMIN
from tests.oned.resources.support.hotplug_zone import NIC, Zone

parse = TemplateArgument.parse

REPLACE, APPEND = 0, 1
ALIAS = "NIC_ALIAS=[NETWORK_ID=0, PARENT=NIC0]"


@pytest.fixture
def empty():
    with closing(Zone()) as zone:
        with zone.draft() as draft:
            draft.edit(Host, 0).share.update(MAX_CPU=400, MAX_MEM=1024 * 1024)
        yield zone


@pytest.fixture
def zone(empty):
    empty.fill(
        empty.start,
        f"DISK=[IMAGE=linux, TARGET=vda] {NIC} {ALIAS} VCPU_MAX=4 MEMORY_MAX=512"
        " GRAPHICS=[TYPE=vnc, KEYMAP=de] FEATURES=[ACPI=yes]",
    )
    return empty


def call(zone, method, *arguments, caller=ALICE):
    zone(caller, f"one.vm.{method}", 0, *[parse(it) if "=" in str(it) else it for it in arguments])


def memory(zone):
    """As the VM, its owner's quota and its host have it."""
    (own,), (quota,) = zone.shown("TEMPLATE/MEMORY"), zone.shown(".//MEMORY_USED", "user", 2)
    return {int(own), int(quota), int(zone.shown(".//MEM_USAGE", "host")[0]) // 1024}


@pytest.mark.parametrize(
    ("wanted", "outcomes", "during", "after"),
    [
        (256, "done", 256, 256),
        (64, "done", 128, 64),
        (256, "failed done", 256, 128),
        (256, "failed failed", 256, 256),
    ],
)
def test_the_larger_size_counts_until_the_host_confirms(zone, wanted, outcomes, during, after):
    call(zone, "resize", f"MEMORY={wanted} CPU=0 VCPU=0", True)
    assert (zone.state(), memory(zone)) == (State.HOTPLUG_RESIZE, {during})
    for outcome in outcomes.split():
        zone.answer(outcome, running=True)
    assert (zone.state(), memory(zone)) == (State.RUNNING, {after})


def test_a_vm_that_is_off_is_resized_at_once(empty):
    empty.start("VCPU=4 TOPOLOGY=[SOCKETS=2, CORES=2]")
    empty.act("poweroff")
    call(empty, "resize", "CPU=0.125 VCPU=6 MEMORY=1G", True)
    assert (empty.state(), memory(empty)) == (State.POWEROFF, {1024})
    assert empty.shown("TEMPLATE/CPU | TEMPLATE/TOPOLOGY/CORES") == ["0.125", "3"]
    with pytest.raises(Failure, match="multiple of 2"):
        call(empty, "resize", "VCPU=3", True)


def test_only_an_administrator_overcommits_and_anybody_may_shrink(zone):
    with pytest.raises(Failure, match="Not enough CPU"):
        call(zone, "resize", "CPU=8", False)
    call(zone, "resize", "CPU=8", False, caller=ONEADMIN)
    zone.finish()
    zone.admin("user.quota", 2, parse("VM=[CPU=1, MEMORY=128]"))
    call(zone, "resize", "CPU=6", True)
    zone.finish()
    with pytest.raises(Failure, match="limit of 128"):
        call(zone, "resize", "MEMORY=256", True)
    assert zone.shown(".//CPU_USAGE", "host") == ["600"]


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("", "no MEMORY_MAX"),
        ("MEMORY_MAX=199", "MEMORY_MAX is 199"),
        ("MEMORY_MAX=512 MEMORY_RESIZE_MODE=hotplug", "steps of 128"),
        ("MEMORY_MAX=512 HOT_RESIZE=[MEMORY_HOT_ADD_ENABLED=NO]", "is off"),
    ],
)
def test_the_template_must_allow_a_live_resize(empty, text, message):
    empty.start(text)
    with pytest.raises(Failure, match=message):
        call(empty, "resize", "MEMORY=200", True)


def test_an_emulated_guest_can_only_gain_vcpus(empty):
    with empty.draft() as draft:
        draft.edit(Host, 0).vm_mad = "qemu"
    empty.start("VCPU=2 VCPU_MAX=4")
    with pytest.raises(Failure, match="qemu driver cannot remove vCPUs"):
        call(empty, "resize", "VCPU=1", True)
    call(empty, "resize", "VCPU=3", True)
    assert empty.state() is State.HOTPLUG_RESIZE


@pytest.mark.parametrize(
    ("arguments", "code", "message"),
    [
        (("resize", "MEMORY=-1", True), Code.INTERNAL, "MEMORY"),
        (("resize", "MEMROY=256", True), Code.INTERNAL, "MEMROY"),
        (("resize", "VCPU=5", True), Code.ACTION, "VCPU_MAX is 4"),
        (("updateconf", "MEMORY=256", REPLACE), Code.INTERNAL, "onevm resize"),
        (("updateconf", "OS=[BOOT=disk7]", APPEND), Code.INTERNAL, "DISK_ID 7"),
        (("updateconf", "OS=[MACHINE=q35]", APPEND), Code.INTERNAL, "Power it off"),
        (("updateconf", "FEATURES=[HYPERV=maybe]", APPEND), Code.INTERNAL, "HYPERV"),
        (("updateconf", 'RAW=[DATA="<devices/>"]', APPEND), Code.AUTHORIZATION, "RAW/DATA"),
        (("updateconf", "CONTEXT=[ETH0_IP=1.1.1.1]", APPEND), Code.INTERNAL, "update ETH0_IP"),
        (("updatenic", 0, "NIC=[INBOUND_AVG_BW=1]", APPEND), Code.AUTHORIZATION, "AVG_BW"),
        (("updatenic", 0, "NIC=[MODEL=e1000]", APPEND), Code.ACTION, "Cannot update MODEL"),
        (("updatenic", 1, "NIC=[A=1]", APPEND), Code.ACTION, "NIC_ALIAS"),
        (("updatenic", 2, "NIC=[A=1]", APPEND), Code.ACTION, "does not exist"),
        (("attachnic", "NIC_ALIAS=[NETWORK_ID=0, PARENT=x]"), Code.ACTION, "x not found"),
    ],
)
def test_bad_input_changes_nothing(zone, arguments, code, message):
    before = Vm.load(zone, 0).body()
    with pytest.raises(Failure, match=message) as refusal:
        call(zone, *arguments)
    assert (refusal.value.code, Vm.load(zone, 0).body()) == (code, before)


@pytest.mark.parametrize("how", [REPLACE, APPEND])
def test_a_client_may_send_back_the_whole_template(zone, how):
    before = zone.shown("TEMPLATE//*")
    call(zone, "updateconf", spellings.restore(Vm.load(zone, 0)).spec.to_text(), how)
    assert (zone.state(), zone.shown("TEMPLATE//*")) == (State.RUNNING, before)


def test_replace_drops_what_is_omitted_and_append_keeps_it(zone):
    kept = "TEMPLATE/OS/UUID | TEMPLATE/GRAPHICS/PORT | TEMPLATE/CONTEXT/*"
    before = zone.shown(kept)
    call(zone, "updateconf", 'FEATURES=[PAE=on] OS=[BOOT="nic0,disk0"]', APPEND)
    assert zone.shown("TEMPLATE/FEATURES/*") == ["yes", "on"]
    assert zone.domain().xpath("devices/interface/boot/@order") == ["1"]
    call(zone, "updateconf", "GRAPHICS=[TYPE=vnc]", REPLACE)
    assert zone.shown("TEMPLATE/FEATURES | .//KEYMAP | .//ORDER") == []
    assert (zone.shown(kept), zone.order()) == (before, None)


def test_a_new_context_is_expanded_once_and_encrypted(zone):
    call(zone, "updateconf", 'CONTEXT=[PASSWORD=hidden, A="vm $VMID", B="echo $LATER"]', APPEND)
    assert zone.state() is State.HOTPLUG
    assert "hidden" not in f"{zone.order()} {Vm.load(zone, 0).body()}"
    zone.finish()
    call(zone, "update", "LATER=now", APPEND)
    call(zone, "updateconf", 'CONTEXT=[NETWORK=YES, B="echo $LATER", C="$LATER"]', REPLACE)
    context = zone.order().order["work"]["context"]
    assert [context.get(key) for key in "ABC"] == [None, "echo $LATER", "now"]
    assert (context["ETH0_IP"], context["DISK_ID"]) == ("10.0.0.10", "1")


def test_managing_a_vm_reveals_only_the_public_key_of_its_owner(zone):
    zone.admin("user.update", 0, parse("SSH_PUBLIC_KEY=public API_KEY=private"), APPEND)
    zone.admin("vm.chown", 0, 0, -1)
    zone.admin("vm.chmod", 0, 1, 1, 0, 1, 1, 0, 0, 0, 0)
    with pytest.raises(Failure, match="USE USER"):
        call(zone, "updateconf", 'CONTEXT=[A="$USER[API_KEY]"]', APPEND)
    call(zone, "updateconf", 'CONTEXT=[A="$USER[SSH_PUBLIC_KEY]"]', APPEND)
    assert zone.order().order["work"]["context"]["A"] == "public"


def test_devices_keep_their_slots_and_a_new_console_gets_a_port(empty):
    empty.start()
    slots = "devices/*[self::disk or self::interface]/address/@slot"
    before = empty.domain().xpath(slots)
    call(empty, "updateconf", "FEATURES=[GUEST_AGENT=no] GRAPHICS=[TYPE=vnc]", APPEND)
    assert empty.domain().xpath(slots) == before
    assert empty.shown(".//PORT") == ["5900"]
    empty.act("poweroff")
    call(empty, "updateconf", "OS=[MACHINE=q35]", APPEND)
    assert set(empty.domain().xpath(slots)) == {"0"}


def test_limits_change_when_the_host_has_set_them(zone):
    call(zone, "updatenic", 0, "NIC=[INBOUND_AVG_BW=8]", APPEND, caller=ONEADMIN)
    assert zone.finish() == ["limit-nic"]
    with pytest.raises(Failure, match="restricted"):
        call(zone, "updatenic", 0, "NIC=[NIC_ID=0]", REPLACE)
    with pytest.raises(Failure, match="need OUTBOUND_AVG_BW"):
        call(zone, "updatenic", 0, "NIC=[OUTBOUND_PEAK_BW=9]", APPEND, caller=ONEADMIN)
    call(zone, "updatenic", 0, "NIC=[OUTBOUND_AVG_BW=9]", REPLACE, caller=ONEADMIN)
    assert zone.order().order["work"]["limits"] == {"outbound": {"average": 9}}
    zone.answer("failed")
    zone.finish()
    assert zone.domain().xpath(".//bandwidth/*/@average") == ["8"]


def test_aliases_have_leases_and_context_but_no_device(zone):
    assert zone.complete("attachnic", ALIAS) == ["context"]
    assert zone.shown(".//NIC_ALIAS/NAME") == ["NIC0_ALIAS1", "NIC0_ALIAS2"]
    assert zone.shown(".//ETH0_ALIAS0_IP | .//ETH0_ALIAS1_IP") == ["10.0.0.11", "10.0.0.12"]
    assert len(zone.domain().xpath("devices/interface")) == 1

    zone.change("detachnic", 1)
    assert "ETH0_ALIAS0_IP" not in zone.order().order["work"]["context"]
    assert zone.held()["leases"] == ["3"]
    zone.finish()
    assert zone.shown(".//ALIAS_IDS") == zone.shown(".//LEASES_USED", "user", 2) == ["2"]

    zone.complete("detachnic", 0)
    assert zone.shown(".//NIC_ALIAS | .//CONTEXT/*[starts-with(name(), 'ETH')]") == []
    assert zone.held()["leases"] == ["0"]


def test_terminate_frees_the_leases_of_aliases(zone):
    zone.act("terminate")
    assert zone.held()["leases"] == ["0"]
