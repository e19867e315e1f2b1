"""Ranks, policies, automatic networks, and the explanation of a placement."""

from dataclasses import replace

import pytest

from oned.config.settings import HostPolicy, ResourcePolicy
from oned.model.calls.failures import Failure
from oned.resources.datastores import Datastore
from oned.resources.hosts.model import Host
from oned.template import ranks
from oned.template.types import BadValue
from tests.oned.resources.support.decisions import ALICE
from tests.oned.resources.support.scheduling_zone import Zone, parse, role


@pytest.fixture
def zone(known):
    return Zone(known)


AUTO = "NIC=[NETWORK_MODE=auto]"


@pytest.mark.parametrize(
    ("text", "value"),
    [("1+2*a", 7), ("-(A-1)/4", -0.5), ("8-2-1", 5), ('"B/C"*.5', -1), ("X+WORD+1/0", 0)],
)
def test_arithmetic(text, value):
    assert ranks.parse(text)({"A": ["3"], "B/C": ["-2"], "WORD": ["nan"]}) == value


@pytest.mark.parametrize("text", ["A +", "(A", "A B", "A > 1", "1.2.3", "(" * 128, "-" * 999])
def test_malformed_ranks_are_refused(text):
    with pytest.raises(BadValue):
        ranks.parse(text)


@pytest.mark.parametrize(
    ("policy", "text", "hosts"),
    [
        (1, "", [0, 1, 2]),
        (0, "", [0, 0, 1]),
        (3, "", [2, 2, 1]),
        (4, "", [1, 1, 0]),
        (1, "SCHED_RANK=RUNNING_VMS", [0, 0, 1]),
        (0, 'RANK="ID-9*RUNNING_VMS"', [2, 1, 0]),
    ],
)
def test_hosts_are_ranked_again_after_each_vm(zone, policy, text, hosts):
    zone.known.config = replace(zone.known.config, host_policy=HostPolicy(policy, "ID"))
    zone.set("host", 1, "PRIORITY=5")
    assert zone.place(text, text, text, cpu=2) == hosts


@pytest.mark.parametrize(
    ("policy", "text", "store"), [(1, "", "101"), (0, "", "100"), (1, "SCHED_DS_RANK=-ID", "100")]
)
def test_datastores_are_ranked(zone, policy, text, store):
    zone.known.config = replace(zone.known.config, datastore_policy=ResourcePolicy(policy))
    with zone.known.draft() as draft:
        draft.edit(Datastore, 100).debit(10)
    zone.place(f'SCHED_DS_REQUIREMENTS="ID > 0" HA_POLICY=NONE {text}')
    assert zone.shown("vm", 0, "//DS_ID") == [store]


@pytest.mark.parametrize(
    ("text", "store"),
    [
        ("HA_POLICY=NONE", "0"),
        ("HA_POLICY=RECREATE", "0"),
        ("", "101"),
        ("OS=[FIRMWARE=UEFI]", "100"),
        ("TPM=[MODEL=tpm-crb]", "100"),
        ('SCHED_DS_REQUIREMENTS="ID = 0"', "0"),
        ("DISK=[TYPE=fs, SIZE=5000]", "0"),
    ],
)
def test_a_vm_that_should_restart_gets_storage_that_allows_it(zone, text, store):
    """The rank prefers the local datastore, then Ceph, where firmware state would stay local."""
    with zone.known.draft() as draft:
        draft.edit(Host, 0).share["FREE_DISK"] = 9000
    for oid, priority in ((0, 3), (101, 2), (100, 1)):
        zone.set("datastore", oid, f"PRIORITY={priority}")
    zone.place(f"DISK=[TYPE=fs, SIZE=1] SCHED_DS_RANK=PRIORITY {text}")
    assert zone.shown("vm", 0, "HISTORY_RECORDS//DS_ID") == [store]


@pytest.mark.parametrize(("text", "store"), [("", "100"), ("HA_POLICY=NONE", "0")])
def test_deploying_on_a_named_host_also_prefers_shared_storage(zone, text, store):
    zone.deploy(text, datastore=-1)
    assert zone.shown("vm", 0, "HISTORY_RECORDS//DS_ID") == [store]


def test_a_vm_that_should_restart_prefers_a_cluster_with_shared_storage(zone):
    other = zone.call("cluster.allocate", "other")
    zone.call("cluster.addhost", other, 2)
    for store in (100, 101):
        zone.call("cluster.adddatastore", other, store)
        zone.call("cluster.deldatastore", 0, store)
    assert zone.place("HA_POLICY=RESTART", "HA_POLICY=RESTART", "HA_POLICY=NONE") == [2, 2, 0]


def test_a_negative_reservation_overcommits(zone):
    zone.set("host", 2, "RESERVED_CPU=-100%")
    assert zone.place("", cpu=8) == [2]


RHEL = 'GUEST_OPTIONS="graphics:vnc,egl-headless video:vga,cirrus,virtio,none"'
QXL = "<devices><video><model type='qxl'/></video></devices>"
NO_LIBVIRT = "No libvirt 9.0 or later, which a TPM needs"


@pytest.mark.parametrize(
    ("text", "attribute", "reason"),
    [
        ("TPM=[MODEL=tpm-crb]", "SWTPM=NO", "No swtpm that works"),
        ("", "SWTPM=NO TPM=[MODEL=tpm-crb]", "No swtpm that works"),
        (
            "OS=[FIRMWARE=UEFI, MACHINE=pc]",
            "UEFI_FIRMWARE=x86_64 UEFI_MACHINES=x86_64:q35",
            "No UEFI firmware for the machine type pc",
        ),
        (
            "OS=[FIRMWARE=/usr/share/OVMF/OVMF_CODE.fd, MACHINE=pc]",
            "UEFI_MACHINES=/usr/share/OVMF/OVMF_CODE.fd:q35",
            "No UEFI firmware for the machine type pc",
        ),
        ("OS=[MACHINE=pc-q35-9.0]", "KVM_MACHINES=pc-q35-7.2", "No machine type pc-q35-9.0"),
        ("OS=[FIRMWARE=UEFI]", "UEFI_FIRMWARE=aarch64", "No UEFI firmware (x86_64)"),
        (
            "OS=[FIRMWARE=UEFI, FIRMWARE_SECURE=YES]",
            "UEFI_FIRMWARE=x86_64",
            "No UEFI firmware (x86_64-secure)",
        ),
        ("TPM=[MODEL=tpm-crb]", "SWTPM=NO LIBVIRT_VERSION=8.0", NO_LIBVIRT),
        ("GRAPHICS=[TYPE=SPICE]", RHEL, "No graphics type spice"),
        ("VIDEO=[TYPE=qxl]", RHEL, "No video model qxl"),
        ("", f"{RHEL} VIDEO=[TYPE=qxl]", "No video model qxl"),
        ("", f'{RHEL} RAW="{QXL}"', "No video model qxl"),
        ("TPM=[MODEL=tpm-crb]", "GUEST_OPTIONS=tpm:tpm-tis", "No TPM model tpm-crb"),
        ("OS=[ARCH=aarch64]", "", "It cannot run the VM's architecture"),
        ("OS=[ARCH=aarch64]", "VM_MAD=qemu GUEST_ARCHS=x86_64", "No QEMU for aarch64"),
        ('SCHED_REQUIREMENTS="ID > 0"', "", "It does not meet SCHED_REQUIREMENTS"),
        ("", "RESERVED_MEM=100%", "Not enough MEMORY"),
    ],
)
def test_why_names_the_condition_that_excludes_each_host(zone, text, attribute, reason):
    zone.set("host", 0, f"ARCH=x86_64 {attribute}")
    zone.call("host.status", 1, 1)
    assert zone.why(zone.create(text)) == [reason, "The host is disabled", None]
    assert zone.place(text) == [2]
    assert zone.why(1)[2] == "The VM is on this host"


@pytest.mark.parametrize(
    ("text", "attributes"),
    [
        ("OS=[FIRMWARE=UEFI]", "UEFI_FIRMWARE=x86_64 UEFI_MACHINES=x86_64:q35"),
        ("OS=[FIRMWARE=UEFI, MACHINE=pc]", "UEFI_FIRMWARE=x86_64"),  # a report without details
        ("OS=[FIRMWARE=UEFI, MACHINE=pc] TPM=[MODEL=tpm-crb]", ""),
        ("OS=[MACHINE=pc-q35-9.0]", 'KVM_MACHINES=""'),
        ("GRAPHICS=[TYPE=VNC] TPM=[MODEL=tpm-crb]", RHEL),
        ("GRAPHICS=[TYPE=SPICE]", "GUEST_OPTIONS=video:vga"),
        ("GRAPHICS=[TYPE=SPICE]", f"{RHEL} EMULATOR=/usr/bin/qemu-system-x86_64"),
        ("GRAPHICS=[TYPE=SPICE] OS=[ARCH=aarch64]", f"{RHEL} VM_MAD=qemu"),
        ("OS=[MACHINE=pc-q35-9.0]", "KVM_MACHINES=pc EMULATOR=/usr/bin/qemu-system-x86_64"),
    ],
)
def test_a_host_takes_a_vm_unless_it_reports_a_lack(zone, text, attributes):
    zone.set("host", 0, f"ARCH=x86_64 {attributes}")
    assert zone.why(zone.create(text))[0] is None


def test_a_running_guest_is_not_moved_to_a_host_without_its_devices(zone):
    zone.set("host", 0, 'GUEST_OPTIONS="graphics:vnc,spice"')
    zone.set("host", 1, RHEL)
    zone.set("host", 2, 'GUEST_OPTIONS="graphics:vnc,spice"')
    assert zone.place("GRAPHICS=[TYPE=SPICE]") == [0]
    assert zone.why(0)[1:] == ["No graphics type spice", None]
    with pytest.raises(Failure, match="No graphics type spice"):
        zone.call("vm.migrate", 0, 1, False, False, -1, 0)


def test_a_vm_is_neither_deployed_nor_migrated_where_it_cannot_boot(zone):
    zone.set("host", 1, "SWTPM=NO")
    assert zone.place("TPM=[MODEL=tpm-crb]") == [0]
    waiting = zone.create("TPM=[MODEL=tpm-crb]")
    for call in (
        ("vm.deploy", waiting, 1, False, -1, ""),
        ("vm.migrate", 0, 1, False, False, -1, 0),
    ):
        with pytest.raises(Failure, match=r"cannot boot on host \[1\]: No swtpm"):
            zone.call(*call)


def test_why_hides_the_hosts_of_others(zone):
    vm = zone.create()
    for rule in zone.known.rules.rules:
        zone.call("acl.delrule", rule.oid)
    assert [it.text for it in zone.explained("vm.why", vm)] == [
        "There is no host that you may use. Ask an administrator for one"
    ]


def add_networks(zone, *sizes):
    for number, size in enumerate(sizes):
        text = f"NAME=n{number} VN_MAD=bridge AR=[TYPE=IP4, IP=10.0.{number}.1, SIZE={size}]"
        zone.call("vn.allocate", parse(text), -1)


def test_a_dry_run_changes_nothing_and_names_the_quota(zone):
    add_networks(zone, 1)
    zone.group("ROLE=[NAME=a, HOST_AFFINED=2]")
    zone.call("template.allocate", parse(f"NAME=t CPU=2 MEMORY=1 {AUTO}"), caller=ALICE)
    found = zone.explained("template.dryrun", 0, "", role("a"), False)
    assert found.xpath("CHOICE/HOST_ID/text() | NIC/NETWORK_ID/text()") == ["2", "0"]
    zone.call("user.quota", 2, parse("VM=[CLUSTER_IDS=0, CPU=1]"))
    assert "CPU quota" in zone.explained("template.dryrun", 0, "", "", False).findtext("*/REASON")
    zone.call("user.quota", 2, parse("VM=[CPU=1]"))
    with pytest.raises(Failure, match="limit of 1 reached for CPU quota"):
        zone.explained("template.dryrun", 0, "", "", False)
    assert (zone.create(), zone.shown("vn", 0, "USED_LEASES")) == (0, ["0"])


def test_automatic_nics_skip_networks_without_a_lease_or_quota(zone):
    add_networks(zone, 1, 9, 2)
    zone.call("user.quota", 2, parse("NETWORK=[ID=1, LEASES=0]"))
    zone.place(*[f'{AUTO} OS=[BOOT=nic0] CONTEXT=[NETWORK=YES, A="$NETWORK[DNS]"]'] * 3)
    assert [zone.shown("vm", vm, "//ETH0_IP")[0] for vm in range(3)] == [
        "10.0.0.1",
        "10.0.2.1",
        "10.0.2.2",
    ]
    assert zone.shown("vm", 0, "//NIC/NAME | //NIC/ORDER") == ["NIC0", "1"]
    assert zone.shown("user", 2, "//NETWORK[ID=2]/LEASES_USED") == ["2"]
    with pytest.raises(Failure, match="No network for NIC 0"):
        zone.place(AUTO)
    for vm in range(4):
        zone.call("vm.action", "terminate-hard", vm)
        zone.run()
    assert zone.shown("vn", 2, "USED_LEASES") == ["0"]
    assert zone.shown("user", 2, "//LEASES_USED[. != 0]") == []


def test_a_vm_can_be_changed_before_its_nic_has_a_network(zone):
    add_networks(zone, 9)
    vm = zone.create(f"{AUTO} NIC_ALIAS=[PARENT=NIC0, NETWORK_ID=0] CONTEXT=[NETWORK=YES]")
    zone.call("vm.updatenic", vm, 0, parse("NIC=[INBOUND_AVG_BW=100]"), 1)
    zone.call("vm.updateconf", vm, parse("CONTEXT=[A=b]"), 1)
    zone.call("vm.resize", vm, parse("MEMORY=128"), False)
    zone.set("vn", 0, "MTU=1400")
    zone.call("vm.deploy", vm, 0, False, -1, "")
    assert zone.shown("vm", vm, "//ETH0_IP | //INBOUND_AVG_BW") == ["10.0.0.2", "100"]


def test_each_automatic_nic_gets_a_different_network(zone):
    add_networks(zone, 9, 9)
    zone.place(f'{AUTO} NIC=[NETWORK_MODE=auto, SCHED_REQUIREMENTS="NAME = n0"]')
    assert zone.shown("vm", 0, "//NIC/NETWORK") == ["n1", "n0"]
    with pytest.raises(Failure, match="Too few virtual networks"):
        zone.place(f"{AUTO} " * 3)


def test_deploy_takes_or_chooses_networks_that_the_owner_may_use(zone):
    add_networks(zone, 9, 9, 9)
    vms = [zone.create(f"{AUTO} NIC=[NETWORK_MODE=auto, SCHED_RANK=ID]") for _ in range(2)]
    named = "NIC=[NIC_ID=0, NETWORK_MODE=auto, NETWORK_ID=1]"
    zone.call("vm.deploy", vms[0], 0, False, -1, named)
    assert zone.shown("vm", 0, "//NIC/NETWORK") == ["n1", "n2"]
    for rule in zone.known.rules.rules:
        zone.call("acl.delrule", rule.oid)
    for extra in (named, ""):
        with pytest.raises(Failure, match=r"(?i)not authorized"):
            zone.call("vm.deploy", vms[1], 0, False, -1, extra)
