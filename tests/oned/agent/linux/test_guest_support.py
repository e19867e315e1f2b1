"""The firmware that a host reports."""

import json

from oned.agent.linux import guest_support


def test_an_empty_descriptor_in_etc_hides_a_firmware(tmp_path):
    def firmware():
        return guest_support.attributes(str(tmp_path))["UEFI_FIRMWARE"]

    assert firmware() == "NONE"
    uefi = {"interface-types": ["uefi"], "targets": [{"architecture": "x86_64"}]}
    for path, text, expected in (
        ("usr/share/qemu/firmware/a.json", json.dumps(uefi | {"features": []}), "x86_64"),
        (
            "etc/qemu/firmware/b.json",
            json.dumps(uefi | {"features": ["enrolled-keys"]}),
            "x86_64 x86_64-secure",
        ),
        ("etc/qemu/firmware/a.json", "", "x86_64-secure"),
    ):
        (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / path).write_text(text)
        assert firmware() == expected
