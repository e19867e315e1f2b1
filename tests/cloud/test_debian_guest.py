"""A guest with Debian's own boot process and cloud-init: python -m lab.hostlab prepare-debian."""

import base64

import pytest

from lab.cloudlab.cloud import NAME, Cloud
from lab.hostlab import guests
from lab.hostlab.lab import Lab
from oned.model.vm_states import State

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]

# cloud-init runs this last. It serves what the guest knows about itself.
USER_DATA = b"""#!/usr/bin/python3
import json, subprocess
commands = {
    "hostname": "hostname",
    "source": "cat /run/cloud-init/cloud-id",
    "firmware": "test -d /sys/firmware/efi && echo UEFI || echo BIOS",
    "keys": "cat /home/debian/.ssh/authorized_keys",
    "root_mb": "df -m --output=size / | tail -1",
    "loader": "/lib64/ld-linux-x86-64.so.2 --help",
}
with open("/srv/index.html", "w") as page:
    json.dump({name: subprocess.getoutput(it) for name, it in commands.items()}, page)
subprocess.run("systemd-run python3 -m http.server -d /srv 80".split())
"""


@pytest.mark.parametrize("firmware", ["BIOS", "UEFI"])
def test_debian_boots_from_a_grown_disk_and_applies_the_context(
    lab: Lab, cloud: Cloud, firmware: str
) -> None:
    disk, key = guests.debian(), (lab.ssh_directory / "id_ed25519.pub").read_text().strip()
    template = f"""
        NAME = web-1
        CPU = 1
        OS = [FIRMWARE = {firmware}]
        MEMORY = {guests.DEBIAN_MEMORY_MB}
        DISK = [IMAGE_ID = {cloud.import_image("debian", disk)}, SIZE = 2048]
        NIC = [NETWORK = {NAME}, MODEL = virtio]
        CONTEXT = [NETWORK = YES, SET_HOSTNAME = "$NAME", SSH_PUBLIC_KEY = "{key}",
            USERDATA_ENCODING = base64, USER_DATA = "{base64.b64encode(USER_DATA).decode()}"]
    """
    vm = cloud.call("vm.allocate", template, False)
    cloud.wait_for_vm(vm, State.RUNNING)
    page = guests.wait_for_page(cloud.address(vm), 600)
    assert (page["source"], page["hostname"], page["keys"]) == ("opennebula", "web-1", key)
    assert page["firmware"] == firmware
    assert int(page["root_mb"]) > 1800
    assert "x86-64-v2 (supported" in page["loader"]
