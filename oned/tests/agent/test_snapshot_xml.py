"""A revert keeps the domain's present paths and passwords, and never changes its resources."""

from xml.etree import ElementTree as ET

import pytest

from oned.agent import snapshot_xml
from oned.agent.errors import Failed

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


@pytest.mark.parametrize(
    ("old", "new", "name"),
    [
        ("1024", "2048", "memory"),
        ('current="2"', 'current="1"', "vCPUs"),
        ("vda", "vdb", "disks"),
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
