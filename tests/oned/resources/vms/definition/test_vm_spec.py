"""What a VM's template becomes, and what a hostile one cannot reach."""

import pytest
from lxml import etree

from oned.model.calls.failures import Code, Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.images import Image
from oned.resources.vms.definition import spec
from oned.resources.vms.lifecycle import work
from tests.oned.resources.support.decisions import ALICE, ONEADMIN, new_call

MARKETPLACE = """
CONTEXT=[NETWORK=YES, SSH_PUBLIC_KEY="$USER[SSH_PUBLIC_KEY]", TOKEN=NO]
CPU=0.500000 DISK=[IMAGE_ID=0, SIZE="", TARGET=""] GRAPHICS=[LISTEN=0.0.0.0, TYPE=VNC]
LOGO=images/logos/linux.png LXD_SECURITY_PRIVILEGED=true NIC_DEFAULT=[MODEL=virtio]
OS=[ARCH=x86_64, BOOT="", FIRMWARE="", FIRMWARE_SECURE=YES] MEMORY_RESIZE_MODE=BALLOONING
NIC=[NETWORK=lan, NETWORK_UNAME=oneadmin, SECURITY_GROUPS=0] SCHED_RANK=""
"""


def test_a_usual_template(inventory):
    inventory(ALICE, "one.user.update", ALICE.uid, TemplateArgument.parse("SSH_PUBLIC_KEY=key"), 1)
    vm = inventory.vm(MARKETPLACE)
    assert sorted(vm.template.names()) == ["LOGO", "LXD_SECURITY_PRIVILEGED", "SCHED_RANK"]
    assert vm.spec.get("CPU") == "0.5"
    assert vm.spec.get("AUTOMATIC_REQUIREMENTS") == "(CLUSTER_ID = 0) & !(PIN_POLICY = PINNED)"
    boot = inventory.work(vm)
    assert boot["context_disk"] == "disk.1"
    assert [(nic["bridge"], nic["phydev"]) for nic in boot["machine"]["nics"]] == [("br0", "")]
    assert {key: value for key, value in boot["context"].items() if value} == {
        "DISK_ID": "1",
        "TARGET": "hda",
        "NETWORK": "YES",
        "TOKEN": "NO",
        "SSH_PUBLIC_KEY": "key",
        "ETH0_IP": "10.0.0.10",
        "ETH0_MAC": "02:00:0a:00:00:0a",
        "ETH0_MASK": "255.255.255.0",
        "ETH0_GATEWAY": "10.0.0.1",
        "ETH0_DNS": "10.0.0.3",
    }


@pytest.mark.parametrize(
    ("text", "targets"),
    [
        ("", "sdb hda sda hdb"),
        ("OS=[MACHINE=q35]", "sdd sdb sda sdc"),
        ("DISK=[TYPE=swap, SIZE=1, TARGET=sda]", "sdc hda sdb sda hdb"),
    ],
)
def test_targets_go_to_the_system_then_cdroms_then_data(inventory, text, targets):
    vm = inventory.vm(f"DISK=[IMAGE=data] DISK=[IMAGE=cd] DISK=[IMAGE=linux] CONTEXT=[A=b] {text}")
    drives = vm.spec.vectors("DISK") + vm.spec.vectors("CONTEXT")
    assert [drive["TARGET"] for drive in drives] == targets.split()


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("$NAME.$vmid.$UNAME", "one-0.0.alice"),
        ("$OWN $MEMORY $NOTHING $(date)", "$NAME 128 $NOTHING $(date)"),
        (r"$NIC[IP] $NIC[IP, NIC_ID=\"1\"]", "10.0.0.10 10.0.0.11"),
        (r"$NETWORK[DNS, NETWORK=\"lan\"]$NETWORK[DNS, NETWORK_ID=7]", "10.0.0.3"),
        ("$USER[TOKEN_PASSWORD]$USER[SSH_PRIVATE_KEY]$CONTEXT[PASSWORD]", ""),
    ],
)
def test_variables(inventory, text, value):
    inventory(
        ALICE, "one.user.update", 2, TemplateArgument.parse("SSH_PRIVATE_KEY=a TOKEN_PASSWORD=b"), 1
    )
    vm = inventory.vm(f'OWN="$NAME" CONTEXT=[A="{text}", PASSWORD=c]' + " NIC=[NETWORK_ID=0]" * 2)
    assert vm.spec.vector("CONTEXT")["A"] == value


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        *((f"CPU={cpu}", "CPU attribute must be") for cpu in ("0", "-1", "nan", "1e9")),
        ("MEMORY=0", "MEMORY attribute must be a positive integer value"),
        ("DISK=linux", "must be a vector"),
        ("DISK=[SOURCE=/etc/shadow, TYPE=FILE]", "DISK 0: Unknown disk type FILE"),
        ("DISK=[TYPE=fs, SIZE=-1]", "SIZE must be"),
        ("DISK=[TYPE=fs, SIZE=1, FORMAT=vmdk]", "FORMAT must be one of"),
        ("DISK=[IMAGE=data] DISK=[IMAGE=data]", "DISK 1: .* already in use"),
        ("DISK=[IMAGE=linux, TARGET=hda] CONTEXT=[TARGET=hda]", "the same target hda"),
        ("DISK=[IMAGE=cd, DEV_PREFIX=vd]", "CD-ROM cannot be vda"),
        ("DISK=[IMAGE=cd] " * 5, "IDE has only"),
        ("DISK=[IMAGE=linux] " * 17, "Too many DISK"),
        ("NIC=[NETWORK=lan]", "User 2 does not own a network with name: lan"),
        ("NIC=[NETWORK_ID=0, IP=10.0.0.14]", "Cannot get IP/MAC lease"),
        ("NIC=[NETWORK_ID=0, MAC=02:00:0a:00:00:0a]", "restricted attribute NIC/MAC"),
        ("NIC_DEFAULT=[NETWORK_ID=0]", "not allowed inside NIC_DEFAULT"),
        ("EMULATOR=/bin/sh", "restricted attribute EMULATOR"),
        ("OS=[BOOT=disk7]", "Device with DISK_ID 7 not found"),
        ('OS=[MACHINE="pc,dumpdtb=/x"]', "MACHINE must be"),
        ('GRAPHICS=[TYPE=vnc, LISTEN="::1%a,b"]', "must be an IP address"),
        ("TOPOLOGY=[CORES=2]", "needs to match VCPU"),
        (f'A={"a" * 1000} CONTEXT=[B="{"$A" * 1000}"]', "KiB of values"),
    ],
    ids=lambda text: text[:40],
)
def test_a_wrong_template_is_refused(inventory, text, reason):
    with pytest.raises(Failure, match=reason):
        inventory.vm(text)


@pytest.mark.parametrize(
    "text",
    [
        "PCI=[PROFILE=a]",
        *("NIC=[NETWORK_MODE=dummy]", "NIC=[BRIDGE=br0]", "NIC=[NETWORK_ID=0, SCRIPT=/bin/sh]"),
        "DISK=[IMAGE_ID=0, SHAREABLE=YES]",
    ],
)
def test_what_is_not_built_says_so(inventory, text):
    with pytest.raises(Failure, match="is not supported yet"):
        inventory.vm(text, ONEADMIN)


def test_what_the_server_derives_cannot_be_forged(inventory):
    plain = "DISK=[IMAGE_ID=0{0}] DISK=[TYPE=fs, SIZE=1{0}] NIC=[NETWORK_ID=0{1}] CONTEXT=[A=b{2}]"
    forged = plain.format(
        ", SOURCE=/evil, SAVE=YES, PERSISTENT=YES, CLONE_TARGET=NONE, DISK_ID=evil, DRIVER=raw",
        ", TARGET=evil, PHYDEV=evil, VN_MAD=evil, ORDER=evil, NIC_ID=evil",
        ", DISK_ID=../evil",
    )
    vm = inventory.vm(f"{forged} VMID=evil AUTOMATIC_DS_REQUIREMENTS=evil CPU=0.0001")
    assert "evil" not in vm.body()
    assert vm.spec.vectors("DISK") == inventory.vm(plain.format("", "", "")).spec.vectors("DISK")
    assert vm.spec.get("CPU") == "0.0001"


def test_the_attributes_of_an_image_are_checked_too(inventory):
    image = Image.load(inventory, 0)
    image.template.set("TARGET", "../a")
    inventory.write([image.update()])
    assert inventory.vm("DISK=[IMAGE_ID=0]").spec.vector("DISK")["TARGET"] == "sda"


@pytest.mark.parametrize("noun", ["image", "vn"])
def test_what_a_new_vm_reads_is_small(inventory, noun):
    with pytest.raises(Failure, match="attributes at most"):
        inventory(ONEADMIN, f"one.{noun}.update", 0, TemplateArgument.parse("A=1 " * 1025), 1)


def test_a_network_needs_the_right_to_use_it(inventory):
    inventory(ONEADMIN, "one.vn.lock", 0, 1, False)
    with pytest.raises(Failure, match=r"USE NET \[0\]") as refused:
        inventory.vm("NIC=[NETWORK_ID=0]")
    assert refused.value.code is Code.AUTHORIZATION


def test_a_password_is_stored_encrypted_and_shown_to_oneadmin(inventory):
    vm = inventory.vm("CONTEXT=[PASSWORD=sesame]")
    assert "sesame" not in vm.body() + str(inventory.work(vm))
    assert "sesame" not in inventory(ALICE, "one.vm.info", vm.oid, True)
    assert "sesame" in inventory(ONEADMIN, "one.vm.info", vm.oid, True)


@pytest.mark.parametrize("text", ['CONTEXT=[PASSWORD="{}"]', 'A="{}" CONTEXT=[PASSWORD="$A"]'])
def test_a_guest_does_not_decrypt_the_secrets_of_others(inventory, text):
    with pytest.raises(Failure, match="in clear text"):
        inventory.vm(text.format(inventory.cipher.seal("bob's key")))


def test_a_vm_runs_where_its_datastores_and_networks_are(inventory):
    text, call = "DISK=[IMAGE=linux] NIC=[NETWORK_ID=0]", new_call(inventory, ONEADMIN)
    vm = inventory.vm(text)
    inventory(ONEADMIN, "one.cluster.addvnet", inventory(ONEADMIN, "one.cluster.allocate", "a"), 0)
    assert (spec.clusters(call, vm), spec.clusters(call, inventory.vm())) == ({0}, None)
    inventory(ONEADMIN, "one.cluster.delvnet", 0, 0)
    assert spec.clusters(new_call(inventory, ONEADMIN), vm) == set()
    with pytest.raises(Failure, match="Incompatible clusters in NIC"):
        inventory.vm(text)


def test_hosts_get_an_image_as_it_is_after_its_import(inventory):
    oid = inventory.image("NAME=new")
    vm = inventory.vm(
        "DISK=[IMAGE=new, SIZE=300, FS=ext4] DISK=[TYPE=swap, SIZE=8] DISK=[IMAGE=data]"
    )
    inventory.imported(oid)
    files = inventory.work(vm, work.prepare)["disks"]
    assert [(it["format"], it["size_mb"], it["filesystem"]) for it in files] == [
        ("qcow2", 300, ""),
        ("raw", 8, "swap"),
        ("qcow2", 256, ""),
    ]
    assert files[0]["source"] == {"host": "nas", "path": Image.load(inventory, oid).source}
    assert inventory.work(vm, work.save)["disks"] == {"disk.2": files[2]["source"]}
    domain = etree.fromstring(inventory.work(vm)["xml"])
    assert domain.xpath("//disk/driver/@type") == ["qcow2", "raw", "qcow2"]


def test_a_domain_follows_its_host_and_escapes_text(inventory):
    vm = inventory.vm("""CPU=0.5 GRAPHICS=[TYPE=vnc, PASSWD="'/><a>&123"]""")
    assert not etree.fromstring(inventory.work(vm)["xml"]).xpath("//emulator | //shares")
    inventory(
        ONEADMIN, "one.host.update", 0, TemplateArgument.parse("CGROUPS_VERSION=2 EMULATOR=/q"), 1
    )
    domain = etree.fromstring(inventory.work(vm, vm_mad="kvm")["xml"])
    found = domain.xpath("@type | //shares/text() | //emulator/text() | //@passwd")
    assert found == ["kvm", "50", "/q", "'/><a>&1"]
