"""A revert keeps the domain's present paths and passwords, and never changes its resources."""

from xml.etree import ElementTree as ET

import pytest

from oned.agent.errors import Failed
from oned.agent.formats import snapshot_xml

DOMAIN = """<domain type="kvm"><memory>1024</memory><vcpu current="2">4</vcpu>
<os><type machine="pc-7.2">hvm</type></os><devices>
<disk><source file="/old/disk.0"/><target dev="vda"/></disk>
<interface><mac address="02:01"/><address type="pci" bus="0" slot="3"/></interface>
<graphics passwd="old-secret"/></devices></domain>"""
SAVED = snapshot_xml.describe("snap-0", 17, DOMAIN, "1")


def test_a_snapshot_adapts_to_its_new_host():
    assert "secret" not in SAVED
    moved = DOMAIN.replace("old", "new").replace("pc-7.2", "pc-9.0")
    xml = snapshot_xml.for_revert(SAVED, moved, "1")
    assert all(text in xml for text in ("/new/disk.0", "new-secret", "pc-7.2"))
    assert "old" not in xml


def test_a_snapshot_of_a_newer_qemu_is_refused():
    newer = snapshot_xml.describe("snap-0", 17, DOMAIN.replace("pc-7.2", "pc-10.0"), "1")
    with pytest.raises(Failed, match=r"machine type pc-10\.0, but the guest has pc-7\.2"):
        snapshot_xml.for_revert(newer, DOMAIN, "1")


@pytest.mark.parametrize(
    ("old", "new", "name"),
    [
        ("1024", "2048", "memory"),
        ('current="2"', 'current="1"', "vCPUs"),
        ("vda", "vdb", "disks"),
        ('"vda"', '"vda" bus="sata"', "disk buses"),
        ("<mac", '<model type="e1000"/><mac', "NIC models"),
        ("02:01", "02:02", "NICs"),
        ('slot="3"', 'slot="4"', "NICs"),
    ],
)
def test_other_resources_are_refused(old, new, name):
    with pytest.raises(Failed, match=name):
        snapshot_xml.for_revert(SAVED, DOMAIN.replace(old, new), "1")


def test_another_balloon_size_is_refused():
    with pytest.raises(Failed, match="MEMORY 1, but the VM has 2"):
        snapshot_xml.for_revert(SAVED, DOMAIN, "2")


def test_a_snapshot_of_opennebula_keeps_the_devices_that_its_memory_needs():
    nic = "<interface><mac address='m'/>{}</interface>"
    domain = f"<domain><os>{{}}</os><devices>{nic}</devices></domain>"
    saved = domain.format("<boot dev='hd'/>", "<driver queues='2'/>")
    present = domain.format("", "<rom enabled='no'/><boot order='1'/>")
    described = snapshot_xml.describe("snap-0", 1, saved, "16")
    found = ET.fromstring(snapshot_xml.for_revert(described, present, "16"))
    assert [(it.tag, it.attrib) for it in found.iterfind("domain/*/interface/*")][1:] == [
        ("boot", {"order": "1"}),
        ("driver", {"queues": "2"}),
    ]
    assert found.find("domain/os/boot") is None


def test_spice_devices_need_spice_graphics():
    spice = DOMAIN.replace("<graphics", '<graphics type="spice"')
    assert "spice" in snapshot_xml.for_revert(SAVED, spice, "1")
    with pytest.raises(Failed, match="SPICE"):
        snapshot_xml.for_revert(snapshot_xml.describe("snap-0", 1, spice, "1"), DOMAIN, "1")


@pytest.mark.parametrize("counts", [(0, 2), (1, 2), (2, 0)])
def test_a_revert_has_the_io_threads_of_both_domains(counts):
    saved, present = (
        DOMAIN.replace("<os>", f"<iothreads>{it}</iothreads><os>") if it else DOMAIN
        for it in counts
    )
    xml = snapshot_xml.for_revert(snapshot_xml.describe("snap-0", 1, saved, "1"), present, "1")
    assert [it.text for it in ET.fromstring(xml).iter("iothreads")] == ["2"]


def test_the_disk_with_the_memory_is_the_first_writable_one():
    disks = "".join(
        f'<disk><target dev="{name}" bus="{name[0]}"/>{"<readonly/>" * (name == "vda")}</disk>'
        for name in ("sda", "vda", "vdb", "vdc")
    )
    domain = f"<domain><devices>{disks}</devices></domain>"
    saved = snapshot_xml.describe("snap-0", 1, domain, "1")
    found = ET.fromstring(snapshot_xml.for_revert(saved, domain, "1", "vdb"))
    assert [it.get("dev") for it in found.iter("target")] == ["vda", "vdb", "vdc", "sda"]
    with pytest.raises(Failed, match="in vdc, but would look for it in vdb"):
        snapshot_xml.for_revert(saved, domain, "1", "vdc")


def test_all_vcpus_are_there_when_the_snapshot_is_loaded():
    vcpus = "".join(f'<vcpu enabled="yes" hotpluggable="{it}"/>' for it in ("no", "yes"))
    domain = DOMAIN.replace("<os>", f"<vcpus>{vcpus}</vcpus><os>")
    domain = domain.replace('"vda"', '"vda" bus="virtio"')
    xml = snapshot_xml.for_revert(snapshot_xml.describe("snap-0", 1, domain, "1"), domain, "1")
    assert [it.attrib for it in ET.fromstring(xml).iter("vcpu")] == [{"current": "2"}]
    assert ET.fromstring(xml).find(".//disk/driver").attrib == {"queues": "1"}
