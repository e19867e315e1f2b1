"""Each attribute of a VM is returned as it was sent, and a refusal names it."""

from dataclasses import replace

import pytest
from lxml import etree

from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.model.vm_states import State
from oned.resources.vms.capacity import demand
from oned.resources.vms.model import Vm
from oned.template import Template, Vector
from tests.oned.resources.support.decisions import ALICE, ONEADMIN
from tests.oned.resources.support.inventory import CAPACITY

REFUSED = {
    "SCHED_RANK=FREE_CPU+": "SCHED_RANK must be arithmetic",
    "CONTEXT=[TOKEN=maybe]": "TOKEN",
    "NIC=[A=1] " * 33: "Too many NIC attributes",
    "NIC=[NETWORK_ID=0, FILTER_IP_SPOFING=YES]": "Did you mean FILTER_IP_SPOOFING",
    "DISK=[IMAGE_ID=0, READ_ONLY=YES]": "Did you mean READONLY",
    'SCHED_REQUIREMENTS="ID = 1" SCHED_REQUIREMENTS="ID = 2"': "Only one SCHED_REQUIREMENTS",
    "CONTEXT=[A=1] CONTEXT=[B=2]": "Only one CONTEXT",
    "VCPU=4097": "VCPU must be an integer from 1 to 255",
    'OS=[MACHINE="pc,accel=tcg"]': "MACHINE must be pc, q35",
    "MEMORY_ENCRYPTION=[TYPE=SEV]": "MEMORY_ENCRYPTION is not supported",
    "DISK=debian": "DISK must be a vector",
}


def domain(zone, vm):
    return etree.fromstring(zone.work(vm)["xml"])


def shown(zone, vm) -> Template:
    body = etree.fromstring(zone(ALICE, "one.vm.info", vm.oid, False))
    return Template.parse(etree.tostring(body.find("TEMPLATE"), encoding="unicode"))


@pytest.mark.parametrize("text", REFUSED, ids=lambda text: text[:40])
def test_create_and_instantiate_refuse_alike(inventory, text):
    given = TemplateArgument.parse(text)
    template = inventory(
        ALICE, "one.template.allocate", TemplateArgument.parse(f"NAME=t {CAPACITY}")
    )
    for attempt in (
        lambda: inventory.vm(text),
        lambda: inventory(ALICE, "one.template.instantiate", template, "", True, given, False),
    ):
        with pytest.raises(Failure, match=REFUSED[text]):
            attempt()


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("GRAPHICS=[TYPE=VNC, PASSWORD=secret]", "Did you mean PASSWD"),
        ("GRAPHICS=[TYPE=VNC, RANDOM_PASWD=YES]", "Did you mean PASSWD"),
        ("VMGROUP=web", "VMGROUP must be a vector"),
        ("MEMORY=0.5", "whole number of MB"),
    ],
)
def test_a_vm_that_would_not_work_is_refused(inventory, text, reason):
    with pytest.raises(Failure, match=reason):
        inventory.vm(text)


@pytest.mark.parametrize("yes", ["“YES”", "'YES'", '"YES "', "true", "1", "Y", "on"])
def test_every_spelling_of_yes_counts(inventory, yes):
    text = f"""{CAPACITY} SUBMIT_ON_HOLD={yes} GRAPHICS=[TYPE=VNC, RANDOM_PASSWD={yes}]
        CONTEXT=[NETWORK={yes}] NIC=[NETWORK_ID=0] DISK=[IMAGE_ID=0, READONLY={yes}]
        FEATURES=[PAE={yes}, GUEST_AGENT=off]"""
    vm = Vm.load(
        inventory, inventory(ALICE, "one.vm.allocate", TemplateArgument.parse(text), False)
    )
    assert vm.lifecycle_state is State.HOLD
    assert vm.spec.vector("CONTEXT")["ETH0_IP"] == "10.0.0.10"
    xml = domain(inventory, vm)
    assert len(xml.xpath("string(//@passwd)")) == 8
    found = xml.xpath("//pae | //disk[@device='disk']/readonly | //channel")
    assert [node.tag for node in found] == ["pae", "readonly"]


def test_sizes_take_units_and_cpu_is_exact(inventory):
    vm = inventory.vm('CPU=0.125000 MEMORY="2 GB" DISK=[IMAGE_ID=0, SIZE=1.5G] VIDEO=[VRAM=32M]')
    spec = shown(inventory, vm)
    assert [spec.get("CPU"), spec.get("MEMORY")] == ["0.125", "2048"]
    assert spec.vector("DISK")["SIZE"] == "1536"
    assert domain(inventory, vm).xpath("//@vram") == ["32768"]
    assert demand.capacity(vm).cpu == 13


@pytest.mark.parametrize(
    "text",
    [
        'OS=[ARCH=X86_64, MACHINE="", BOOT="", KERNEL="", FIRMWARE_SECURE=false]',
        'FEATURES=[ACPI=yes, HYPERV=no, IOTHREADS=0, GIC=""] CPU_MODEL=[MODEL=""] RAW=[TYPE=kvm]',
        'GRAPHICS=[TYPE=vnc, PASSWD=longer-than-eight, PORT="", LISTEN=localhost]',
        "GRAPHICS=[LISTEN=0.0.0.0] VIDEO=[] TPM=[] DISK=[] NIC=[]",
        'DISK=[] DISK=[IMAGE_ID=0, DEV_PREFIX=VD, CACHE=NONE, SERIAL="", TM_MAD_SYSTEM=ssh]',
        'NIC=[NETWORK_ID=0, MODEL=VirtIO, NETWORK_MASK=/22, FLOATING_IP=false, NETWORK_MODE=""]',
        'CONTEXT=[NETWORK=true, TOKEN=false, A=""]',
    ],
)
def test_clients_get_back_what_they_sent(inventory, text):
    vm = inventory.vm(text)
    spec = shown(inventory, vm)
    for name, sent, _ in Template.parse(text):
        assert sent.items() <= (spec.vector(name) or vm.template.vector(name) or {}).items()
    assert "AS_WRITTEN" not in spec.to_xml()
    assert not domain(inventory, vm).xpath("//@*[. = '']")
    assert inventory(ONEADMIN, "one.vm.update", vm.oid, TemplateArgument(spec), 1) == vm.oid


def test_what_is_stored_is_canonical(inventory):
    vm = inventory.vm(
        'OS=[ARCH=X86_64, MACHINE=""] FEATURES=[ACPI=true] GRAPHICS=[TYPE=VNC, PASSWD=1234567890]'
    )
    assert (vm.spec.vector("OS")["ARCH"], vm.spec.vector("OS").get("MACHINE")) == ("x86_64", None)
    assert vm.spec.vector("FEATURES") == Vector({"ACPI": "YES"})
    assert vm.spec.vector("GRAPHICS")["PASSWD"] == "12345678"


@pytest.mark.parametrize("name", ["GRAPHICS", "CONTEXT", "OS", "RAW"])
def test_a_plain_value_for_a_vector_is_a_label(inventory, name):
    assert inventory.vm(f"{name}=x").template.get(name) == "x"
    vm = inventory.vm()
    inventory(ALICE, "one.vm.update", vm.oid, TemplateArgument.parse(f"{name}=x"), 1)
    assert Vm.load(inventory, vm.oid).template.get(name) == "x"


@pytest.mark.parametrize(
    ("count", "more", "queues"),
    [
        (1, "", []),
        (4, "", ["4"]),
        (64, "", ["8"]),
        (4, ",VIRTIO_QUEUES=0", []),
        (4, ",MODEL=e1000", []),
    ],
)
def test_a_virtio_nic_has_a_queue_for_each_vcpu(inventory, count, more, queues):
    vm = inventory.vm(f"VCPU={count} NIC=[NETWORK_ID=0{more}]")
    assert domain(inventory, vm).xpath("//interface/driver/@queues") == queues


def test_a_new_domain_suits_cloud_images(inventory):
    vm = inventory.vm("DISK=[IMAGE_ID=0]")
    assert domain(inventory, vm).xpath(
        "cpu/model/text() | on_crash/text() | pm/*/@enabled | //@error_policy | //serial/@type"
        " | //video/model/@type | //panic/@model"
    ) == ["Nehalem", "preserve", "no", "no", "enospace", "pty", "vga"]
    assert "CPU_MODEL" not in shown(inventory, vm)
    watched = inventory.vm("FEATURES=[PVPANIC=YES]")
    assert domain(inventory, watched).xpath("//panic/@model") == ["isa"]


def test_the_cpu_model_comes_from_vm_host_cluster_or_zone(inventory):
    vm = inventory.vm()
    inventory.config = replace(inventory.config, default_cpu_model="Westmere")
    assert domain(inventory, vm).findtext("cpu/model") == "Westmere"
    for noun, model in (("cluster", "Haswell"), ("host", "EPYC-Rome")):
        inventory(
            ONEADMIN,
            f"one.{noun}.update",
            0,
            TemplateArgument.parse(f"CPU_MODEL=[MODEL={model}]"),
            1,
        )
        assert domain(inventory, vm).findtext("cpu/model") == model
    own = inventory.vm("CPU_MODEL=[MODEL=ivybridge]")
    assert domain(inventory, own).findtext("cpu/model") == "IvyBridge"


def test_the_evc_mode_of_a_cluster_overrides_each_cpu_model(inventory):
    vm = inventory.vm("CPU_MODEL=[MODEL=host-passthrough, FEATURES=aes]")
    arm = inventory.vm("OS=[ARCH=aarch64]")
    inventory(ONEADMIN, "one.cluster.update", 0, TemplateArgument.parse("EVC_MODE=sandybridge"), 1)
    path = "cpu/@mode | cpu/model/text() | cpu/feature/@name"
    assert domain(inventory, vm).xpath(path) == ["SandyBridge", "aes"]
    assert "SandyBridge" not in domain(inventory, arm).xpath(path)


@pytest.mark.parametrize("garbage", ["x", "DISK.9.A=", "OS.0.%3C=", "DISK.0.SIZE=1"])
def test_a_legacy_vm_keeps_its_hardware_and_odd_values(inventory, garbage):
    vm = inventory.vm("DISK=[IMAGE_ID=0, TARGET=hda]")
    vm.spec.set("OS", Vector({"UUID": vm.spec.vector("OS")["UUID"], "AS_WRITTEN": garbage}))
    vm.spec.set("DISK", Vector({**vm.spec.vector("DISK"), "READONLY": "true"}))
    odd = "\n".join([*REFUSED, "MEMORY=1 MEMORY=2"])
    vm.template = Template.parse(odd)
    inventory.write([vm.update()])
    inventory(ALICE, "one.vm.update", vm.oid, TemplateArgument.parse(f"{odd} LABELS=a"), 0)
    updated = Vm.load(inventory, vm.oid).template
    updated.remove("TEMPLATE_WARNING")
    assert updated == Template.parse(f"{odd} LABELS=a")
    assert shown(inventory, vm).vector("DISK")["SIZE"] == "256"
    found = domain(inventory, vm).xpath("cpu | //video | //panic | //readonly | //serial")
    assert [node.tag for node in found] == ["serial"]


def test_a_token_needs_the_onegate_endpoint(inventory):
    with pytest.raises(Failure, match="onegate endpoint was not defined"):
        inventory.vm("CONTEXT=[TOKEN=true]")
