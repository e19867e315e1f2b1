"""References that cannot be used, and changes that have no effect, get a warning."""

import pytest

from oned.model.common import dangling
from oned.resources.vms.model import Vm
from tests.oned.resources.support.decisions import ALICE, METHODS, ONEADMIN, new_call
from tests.oned.resources.support.scheduling_zone import Zone, parse

RANGE = "AR=[TYPE=ETHER, SIZE=8]"
TARGETS = {
    "cluster": ["c"],
    "datastore": [parse("NAME=d TYPE=BACKUP_DS DS_MAD=dummy TM_MAD=-"), -1],
    "host": ["node", "dummy", "dummy", -1],
    "secgroup": [parse("NAME=s")],
    "template": [parse("NAME=target")],
    "vmgroup": [parse("NAME=g ROLE=[NAME=r]")],
    "vn": [parse(f"NAME=target VN_MAD=fw {RANGE}"), -1],
}
MORE = {"vn": [-1], "datastore": [-1], "vm": [True]}


@pytest.fixture
def zone(known):
    return Zone(known)


def told(zone, method, *arguments, caller=ONEADMIN):
    """Make a call, and return its warnings."""
    call = new_call(zone.known, caller, f"one.{method}")
    METHODS.get(call.method).handler(call, *arguments)
    zone.known.write(call.changes)
    return " ".join(call.warnings)


def warning(zone, noun, oid):
    extended = [False] * (noun == "template")
    shown = zone.call(f"{noun}.info", oid, False, *extended)
    return str(shown).partition("<TEMPLATE_WARNING><![CDATA[")[2].partition("]]>")[0]


@pytest.mark.parametrize(
    ("noun", "text", "target"),
    [
        ("backupjob", "DATASTORE_ID={}", "datastore"),
        ("datastore", "DS_MAD=dummy TM_MAD=dummy COMPATIBLE_SYS_DS={}", "datastore"),
        ("secgroup", "RULE=[PROTOCOL=TCP, RULE_TYPE=inbound, NETWORK_ID={}]", "vn"),
        ("template", "NIC=[NETWORK_ID={}]", "vn"),
        ("template", "NIC=[NETWORK=target, NETWORK_UNAME=oneadmin]", "vn"),
        ("template", "NIC_DEFAULT=[SECURITY_GROUPS={}]", "secgroup"),
        ("template", "VMGROUP=[VMGROUP_NAME=g, VMGROUP_UID=0, ROLE=r]", "vmgroup"),
        ("vm", "CPU=1 MEMORY=64 VMGROUP=[VMGROUP_ID={}, ROLE=r]", "vmgroup"),
        ("vmgroup", 'ROLE=[NAME=r, HOST_AFFINED="0,{}"]', "host"),
        ("vntemplate", "VN_MAD=fw CLUSTER_IDS={}", "cluster"),
        ("vntemplate", "VN_MAD=fw SECURITY_GROUPS={}", "secgroup"),
        ("vrouter", "NIC=[NETWORK_ID={}]", "vn"),
        ("vrouter", "TEMPLATE_ID={}", "template"),
    ],
)
def test_an_object_shows_that_what_it_names_was_deleted(zone, noun, text, target):
    named = zone.call(f"{target}.allocate", *TARGETS[target])
    given = parse(f"NAME=holder {text.format(named)}")
    oid = zone.call(f"{noun}.allocate", given, *MORE.get(noun, ()))
    assert warning(zone, noun, oid) == ""
    said = told(zone, f"{target}.delete", named, *[False] * (target == "template"))
    assert "is still used by 1 " in said
    assert "(holder" in said
    assert warning(zone, noun, oid).endswith("which does not exist")


def test_who_writes_a_reference_is_told_and_the_warning_is_not_stored(zone):
    said = told(zone, "template.allocate", parse("NAME=t DISK=[IMAGE_ID=7] DISK=[IMAGE=own]"))
    assert said == "Unusable reference: IMAGE_ID has image 7, which does not exist"
    assert warning(zone, "template", 0) == said
    assert told(zone, "template.update", 0, parse(f'TEMPLATE_WARNING="{said}"'), 0) == ""
    assert warning(zone, "template", 0) == ""


def test_a_tenant_is_told_of_a_security_group_that_it_may_not_use(zone):
    group = zone.call("secgroup.allocate", *TARGETS["secgroup"])
    given = parse(f"NAME=t NIC_DEFAULT=[SECURITY_GROUPS={group}]")
    assert "you may not use" in told(zone, "template.allocate", given, caller=ALICE)


def test_a_body_without_faults_is_not_parsed(zone, monkeypatch):
    body = Vm.load(zone.known, zone.create()).body()
    monkeypatch.setattr(Vm, "parse", None)
    assert zone.known.decide(dangling.shown, Vm, body) is body


def test_who_deletes_a_vm_group_is_told_of_its_vms(zone):
    zone.group("ROLE=[NAME=r]"), zone.create("VMGROUP=[VMGROUP_ID=0, ROLE=r]")
    assert "used by 1 VM" in told(zone, "vmgroup.delete", 0)


@pytest.mark.parametrize(("args", "reason"), [("999", "[999]"), ("1", "type BACKUP")])
def test_who_schedules_a_backup_is_told_of_a_wrong_datastore(zone, args, reason):
    given = parse(f"SCHED_ACTION=[ACTION=backup, TIME=+60, ARGS={args}]")
    assert reason in told(zone, "vm.schedadd", zone.create(), given)


@pytest.mark.parametrize(
    ("text", "kept"),
    [
        ("CPU_COST=9", "CPU_COST"),
        ("MEMORY=128 GRAPHICS=[TYPE=VNC]", "MEMORY, GRAPHICS"),
        ("MEMORY=64 OS=linux LABELS=web", ""),
    ],
)
def test_an_update_of_a_vm_says_what_it_does_not_change(zone, text, kept):
    said = told(zone, "vm.update", vm := zone.create(), parse(text), 1)
    assert said.partition(":")[0] == (kept and f"The VM keeps its {kept}")
    assert warning(zone, "vm", vm) == said


@pytest.mark.parametrize(
    "change", ["BRIDGE=br9", "VN_MAD=bridge", "MTU=1400", "SECURITY_GROUPS=100"]
)
def test_a_parent_says_what_does_not_reach_its_reservations(zone, change):
    zone.call("vn.allocate", *TARGETS["vn"]), zone.call("secgroup.allocate", *TARGETS["secgroup"])
    zone.call("vn.reserve", 0, parse("NAME=r SIZE=1"))
    assert told(zone, "vn.update", 0, parse("DESCRIPTION=lab"), 1) == ""
    assert "reservations keep" in told(zone, "vn.update", 0, parse(change), 1)
    assert change.partition("=")[0] in warning(zone, "vn", 0)


def test_a_recursive_clone_does_not_miss_its_new_images(inventory):
    inventory(ALICE, "one.template.allocate", parse("NAME=t DISK=[IMAGE_ID=0]"))
    call = new_call(inventory, ALICE, "one.template.clone")
    METHODS.get(call.method).handler(call, 0, "copy", True)
    assert not call.warnings
