"""The agent chooses a domain's firmware where libvirt is too old to read ``<firmware>``."""

import json
from xml.etree import ElementTree as ET

import pytest

from oned.agent.errors import Failed
from oned.agent.linux import uefi

DESCRIPTORS = {
    "30-arm": ("aarch64", ["virt-*"], []),
    "40-keys": ("x86_64", ["pc-q35-*"], ["secure-boot", "enrolled-keys"]),
    "50-no-keys": ("x86_64", ["pc-q35-*"], ["secure-boot"]),
    "60-plain": ("x86_64", ["pc-q35-*", "pc-i440fx-*"], []),
}


@pytest.fixture
def root(tmp_path):
    directory = tmp_path / "usr/share/qemu/firmware"
    directory.mkdir(parents=True)
    for name, (architecture, machines, features) in DESCRIPTORS.items():
        files = {key: {"filename": f"/{name}/{key}"} for key in ("executable", "nvram-template")}
        descriptor = {
            "interface-types": ["uefi"],
            "mapping": files,
            "targets": [{"architecture": architecture, "machines": machines}],
            "features": features,
        }
        (directory / f"{name}.json").write_text(json.dumps(descriptor))
    return str(tmp_path)


def domain(platform, secure):
    return (
        f"<domain><os firmware='efi'><type {platform}>hvm</type><firmware>"
        f"<feature name='enrolled-keys' enabled='{secure}'/></firmware>"
        f"<loader secure='{secure}'/><nvram>/vm/nvram</nvram></os></domain>"
    )


@pytest.mark.parametrize(
    ("platform", "secure", "chosen"),
    [
        ("arch='x86_64' machine='q35'", "yes", "40-keys"),
        ("arch='x86_64' machine='pc-q35-5.2'", "no", "60-plain"),
        ("arch='x86_64'", "no", "60-plain"),
        ("arch='aarch64' machine='virt'", "no", "30-arm"),
    ],
)
def test_the_domain_names_its_loader_and_template(root, platform, secure, chosen):
    system = ET.fromstring(uefi.with_firmware(domain(platform, secure), root))[0]
    _, loader, variables = system
    assert not system.attrib
    assert loader.text == f"/{chosen}/executable"
    assert loader.attrib == {"secure": secure, "readonly": "yes", "type": "pflash"}
    assert (variables.text, variables.get("template")) == ("/vm/nvram", f"/{chosen}/nvram-template")


def test_secure_boot_is_never_dropped(root):
    with pytest.raises(Failed, match="no UEFI firmware with Secure Boot for aarch64"):
        uefi.with_firmware(domain("arch='aarch64' machine='virt'", "yes"), root)
