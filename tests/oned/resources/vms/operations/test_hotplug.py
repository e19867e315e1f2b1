"""Attach and detach, decided without a server. The tests answer for the host."""

from contextlib import closing

import pytest

from oned.api import shown_parts
from oned.model.calls.failures import Code, Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.model.vm_states import State
from tests.oned.resources.support.decisions import ALICE, new_call
from tests.oned.resources.support.hotplug_zone import (
    DATA,
    DELETE,
    DELETE_DB,
    FAILURE,
    NIC,
    RECREATE,
    RETRY,
    SCRATCH,
    SUCCESS,
    Zone,
)
from tests.oned.resources.support.recoveries import recover

BOB = 3


@pytest.fixture
def empty():
    with closing(Zone()) as zone:
        yield zone


@pytest.fixture
def zone(empty):
    empty.fill(empty.start)
    return empty


@pytest.mark.parametrize(
    ("state", "device", "attach", "detach"),
    [
        ("RUNNING", DATA, "HOTPLUG create-disk plug", "HOTPLUG unplug save-disk delete-disk"),
        ("RUNNING", "DISK=[IMAGE=linux]", "HOTPLUG create-disk plug", "HOTPLUG unplug delete-disk"),
        ("RUNNING", NIC, "HOTPLUG_NIC plug context", "HOTPLUG_NIC unplug context"),
        ("POWEROFF", NIC, "POWEROFF", "POWEROFF"),
        (
            "POWEROFF",
            DATA,
            "HOTPLUG_PROLOG_POWEROFF create-disk",
            "HOTPLUG_EPILOG_POWEROFF save-disk delete-disk",
        ),
    ],
)
def test_a_detach_undoes_an_attach(zone, state, device, attach, detach):
    if state == "POWEROFF":
        zone.act("poweroff")
    suffix, number, history = ("nic", 1, ["23", "24"]) if device == NIC else ("", 2, ["21", "22"])
    held, devices = zone.held(), zone.devices()
    zone.change(f"attach{suffix}", device)
    reserved = zone.held()
    assert [zone.state().name, *zone.finish()] == attach.split()
    assert zone.held() == reserved != held
    assert not zone.shown(".//ATTACH")
    zone.change(f"detach{suffix}", number)
    assert [zone.state().name, *zone.finish()] == detach.split()
    assert (zone.state().name, zone.held(), zone.devices()) == (state, held, devices)
    assert zone.shown(".//HISTORY/ACTION")[-3:-1] == history


@pytest.mark.parametrize(
    ("method", "device", "steps"),
    [
        ("attach", SCRATCH, "create-disk:failed delete-disk:failed"),
        (
            "attach",
            SCRATCH,
            "create-disk:done plug:unknown find:unknown find:absent delete-disk:done",
        ),
        ("attachnic", NIC, "plug:failed find:absent"),
        ("detach", 2, "unplug:failed find:present"),
        ("detach", 2, "unplug:unknown find:absent save-disk:failed plug:done"),
        ("detachnic", 0, "unplug:failed find:present"),
    ],
)
def test_a_failure_changes_nothing(zone, method, device, steps):
    zone.complete("attach", DATA)
    before = zone.held(), zone.devices()
    zone.change(method, device)
    for action, outcome in (step.split(":") for step in steps.split()):
        if outcome in {"absent", "present"}:
            assert zone.answer(details={"attached": outcome == "present"}) == action
        else:
            assert zone.answer(outcome) == action
    assert (zone.state(), zone.held(), zone.devices()) == (State.RUNNING, *before)
    assert "why" in zone.shown("USER_TEMPLATE/ERROR")[0]


@pytest.mark.parametrize("recovery", [FAILURE, SUCCESS, RETRY, DELETE, RECREATE, DELETE_DB])
@pytest.mark.parametrize("steps", [0, 1])
@pytest.mark.parametrize(
    "call", [("attach", DATA), ("attachnic", NIC), ("detach", 0), ("detachnic", 0)]
)
def test_nothing_leaks_with_chown_and_recover_meanwhile(empty, call, steps, recovery):
    zone, before = empty, empty.held()
    zone.start()
    zone.change(*call)
    for _ in range(steps):
        zone.answer()
    with pytest.raises(Failure, match="HOTPLUG"):
        zone.act("terminate")
    zone.admin("vm.chown", 0, BOB, -1)
    recover(zone, recovery)
    zone.finish()
    assert not zone.shown(".//ATTACH")
    zone.act("terminate")
    assert (zone.state(), zone.held(), zone.usage(BOB)) == (State.DONE, before, [])


def test_recover_never_skips_a_save(zone):
    zone.complete("attach", DATA)
    zone.change("detach", 2)
    zone.answer()
    zone.admin("vm.recover", 0, SUCCESS)
    assert zone.finish() == ["save-disk", "delete-disk"]


def test_terminate_saves_after_a_change_while_powered_off(zone):
    zone.complete("attach", DATA)
    zone.act("poweroff")
    zone.complete("attachnic", NIC)
    zone.complete("attach", SCRATCH)
    assert "save" in zone.act("terminate")


@pytest.mark.parametrize(
    ("method", "device", "code", "message"),
    [
        ("attach", NIC, Code.ACTION, "one DISK attribute"),
        ("attach", f"{DATA} {SCRATCH}", Code.ACTION, "one DISK attribute"),
        ("attach", "DISK=[IMAGE=data, TARGET=vdc]", Code.ACTION, "vdc is already in use"),
        ("attach", "DISK=[IMAGE=cd, TARGET=hdb]", Code.ACTION, "Power it off first"),
        ("attach", "DISK=[IMAGE=data, CACHE=fast]", Code.INTERNAL, "CACHE"),
        ("attach", "DISK=[IMAGE=importing]", Code.ACTION, "it is locked"),
        ("attach", "DISK=[TYPE=fs, SIZE=900]", Code.AUTHORIZATION, "SYSTEM_DISK_SIZE"),
        ("attachnic", NIC, Code.AUTHORIZATION, "LEASES"),
        ("attachnic", "NIC=[NETWORK_ID=0, BRIDGE=br1]", Code.AUTHORIZATION, "NIC includes"),
        ("attachnic", "NIC=[NETWORK_ID=0, IP=10.0.0.10]", Code.ACTION, "Cannot get IP/MAC"),
        ("attachnic", "NIC_ALIAS=[NETWORK_ID=0]", Code.ACTION, "Set PARENT"),
        ("detach", 1, Code.ACTION, "disk does not exist"),
        ("detachnic", -1, Code.ACTION, "NIC_ID -1, it does not exist"),
    ],
)
def test_refusals(zone, method, device, code, message):
    zone.image("NAME=importing")
    quotas = "VM=[SYSTEM_DISK_SIZE=1000] NETWORK=[ID=0, LEASES=1]"
    zone.admin("user.quota", 2, TemplateArgument.parse(quotas))
    with pytest.raises(Failure, match=message) as refused:
        zone.change(method, device)
    assert refused.value.code is code


def test_one_operation_at_a_time(zone):
    zone.change("attach", SCRATCH)
    with pytest.raises(Failure, match="Could not add a new NIC to VM 0, wrong state HOTPLUG"):
        zone.change("attachnic", NIC)


def test_a_network_of_another_cluster_is_refused(zone):
    cluster = zone.admin("cluster.allocate", "far")
    zone.network("NAME=far VN_MAD=bridge AR=[TYPE=ETHER, SIZE=1]", cluster)
    with pytest.raises(Failure, match=r"not part of cluster \[0\]"):
        zone.admin("vm.attachnic", 0, TemplateArgument.parse("NIC=[NETWORK_ID=1]"))


def test_an_attached_system_does_not_become_the_boot_disk(zone):
    zone.complete("attach", "DISK=[IMAGE=linux, TARGET=vda]")
    assert zone.domain().xpath("//disk[boot]/target/@dev") == ["vdc"]
    zone.complete("detach", 0)
    assert zone.domain().xpath("//disk[boot]/target/@dev") == ["vda"]


def test_a_new_disk_does_not_take_a_slot_before_the_system_disk(zone):
    zone.complete("detachnic", 0)
    zone.complete("attach", "DISK=[IMAGE=data, TARGET=vdd]")
    system, data = map(int, zone.domain().xpath("//disk/address/@slot"))
    assert system < data


def test_terraform_recognizes_the_new_nic_and_the_others(zone):
    first = zone.shown("TEMPLATE/NIC/*")
    zone.complete("attachnic", "NIC=[NETWORK_ID=0, MODEL=VirtIO]")
    zone.complete("attachnic", "NIC=[NETWORK_ID=0, MODEL=E1000]")
    zone.complete("detachnic", 1)
    assert zone.shown("TEMPLATE/NIC[1]/*") == first
    assert zone.shown("TEMPLATE/NIC[NIC_ID=2]/MODEL") == ["E1000"]


def test_the_context_names_addresses_only_while_a_nic_is_static(empty):
    zone, path = empty, ".//ETH0_IP | .//ETH1_IP"
    zone.start("NIC=[NETWORK_ID=0, METHOD=dhcp]")
    zone.change("attachnic", NIC)
    zone.answer()
    sent = zone.order().order["work"]["context"]
    assert sent["ETH1_DNS"] == "10.0.0.3"
    assert sent["PASSWORD"] != "secret"
    zone.finish()
    assert zone.shown(path) == ["10.0.0.10", "10.0.0.11"]
    zone.complete("detachnic", 1)
    assert zone.shown(path) == []


def test_a_disk_that_takes_the_place_of_an_equal_one_has_another_fingerprint(empty):
    def fingerprints():
        return shown_parts.of(new_call(empty, ALICE), ("vm", 0))

    empty.start()
    first = fingerprints()
    empty.complete("attach", SCRATCH)
    (key,) = (before := fingerprints()).keys() - first.keys()
    empty.complete("detach", key[1])
    empty.complete("attach", SCRATCH)
    assert {each for each, value in fingerprints().items() if value != before[each]} == {key}
    assert fingerprints().items() >= first.items()
