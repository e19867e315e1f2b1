"""What the agent adds to a domain's XML, so that libvirt's AppArmor profile is enough for it."""

import subprocess
from xml.etree import ElementTree as ET

import pytest

from oned.agent.linux import apparmor

LABEL = "<seclabel type='dynamic' model='apparmor'/>"
VIRTIO = "<interface><model type='virtio'/><driver queues='2'/></interface>"
USERSPACE = "<interface><model type='virtio'/><driver name='qemu'/></interface>"
E1000 = "<interface><model type='e1000'/></interface>"


def domain(devices: str, kind: str = "kvm", label: str = LABEL) -> str:
    return f"<domain type='{kind}'><devices>{devices}</devices>{label}</domain>"


@pytest.mark.parametrize("present", ["", E1000, USERSPACE])
def test_a_first_virtio_nic_does_without_vhost(present):
    nic = ET.fromstring(apparmor.fit_nic(ET.fromstring(domain(present)), VIRTIO))
    assert [it.attrib for it in nic.iter("driver")] == [{"name": "qemu", "queues": "2"}]


@pytest.mark.parametrize(
    ("xml", "nic"),
    [
        (domain(VIRTIO), VIRTIO),
        (domain("", label=""), VIRTIO),
        (domain("", kind="qemu"), VIRTIO),
        (domain(""), E1000),
    ],
)
def test_other_nics_stay_as_they_are(xml, nic):
    assert apparmor.fit_nic(ET.fromstring(xml), nic) == nic


@pytest.mark.integration
async def test_a_saved_domain_gets_its_chains_but_no_raw_file_is_probed(tmp_path):
    def create(name: str, *backing: str) -> str:
        command = ["qemu-img", "create", "-q", "-f", "qcow2", *backing, tmp_path / name, "1M"]
        subprocess.run(command, check=True)
        return str(tmp_path / name)

    def disk(path: str, disk_format: str, chain: str = "") -> str:
        return f"<disk><driver type='{disk_format}'/><source file='{path}'/>{chain}</disk>"

    base = create("base")
    thin = create("thin", "-F", "qcow2", "-b", base)
    on_raw = create("on-raw", "-F", "raw", "-b", thin)
    disks = disk(thin, "qcow2") + disk(thin, "raw") + disk(on_raw, "qcow2")
    disks += disk(thin, "qcow2", "<backingStore/>")
    named = ET.fromstring(await apparmor.name_backing_files(domain(disks)))
    chains = [
        [it.get("file") for it in layer.iterfind("source")]
        for each in named.iter("disk")
        for layer in each.iter("backingStore")
    ]
    assert chains == [[base], [], [], [thin], [], []]
    unconfined = domain(disks, label="")
    assert await apparmor.name_backing_files(unconfined) == unconfined
