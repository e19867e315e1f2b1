"""The 802.1Q backend under Debian's kernel, in a guest without a network card."""

from __future__ import annotations

import json
import subprocess
import tarfile
from pathlib import Path

import pytest

from lab.hostlab import guests
from lab.hostlab.processes import run
from oned import agent
from oned.resources.vms.lifecycle import work

pytestmark = [pytest.mark.integration, pytest.mark.timeout(500)]

NIC = {
    "VN_MAD": "802.1Q",
    "NETWORK_ID": "0",
    "BRIDGE": "onebr.5",
    "PHYDEV": "eth9",
    "VLAN_ID": "5",
    "TARGET": "one-0-0",
    "MAC": "02:00:00:00:00:01",
}
INIT = "export PATH; hostname debian; cd /root; tar xmf /dev/vdb; /bin/python3 probe.py <nics"


def test_frames_leave_with_the_networks_tag(tmp_path: Path) -> None:
    image, head = guests.debian(), tmp_path / "head"
    run("qemu-img", "dd", f"if={image}", f"of={head}", "bs=1M", "count=65")
    run("mcopy", "-i", f"{head}@@1M", "::vmlinuz", "::initrd", tmp_path)
    nics = [work.nic(NIC), work.nic(NIC | {"VLAN_ID": "6", "NETWORK_VERSION": "1"})]
    (tmp_path / "nics").write_text(json.dumps([nic | {"is_filtered": False} for nic in nics]))
    with tarfile.open(tmp_path / "files", "w") as files:
        files.add(Path(agent.__file__).parent, "oned/agent")
        files.add(Path(__file__).with_name("vlan_probe.py"), "probe.py")
        files.add(tmp_path / "nics", "nics")
    options = "root=/dev/vda2 rw console=ttyS0 loglevel=0 quiet panic=-1 cryptomgr.notests=1"
    command = [
        *("qemu-system-x86_64", "-m", str(guests.DEBIAN_MEMORY_MB), "-nodefaults", "-no-reboot"),
        *("-display", "none", "-serial", "stdio", "-kernel", "vmlinuz", "-initrd", "initrd"),
        *("-append", f'{options} init=/bin/sh -- -c "{INIT}; sleep 1"'),
        *("-drive", f"file={image},if=virtio,snapshot=on"),
        *("-drive", "file=files,if=virtio,format=raw"),
    ]
    output = subprocess.check_output(
        command, cwd=tmp_path, stdin=subprocess.DEVNULL, text=True, timeout=450
    )
    expected = "booted: switch.5\nupdated: switch.6\nleft: eth9 lo switch switch.5 switch.6\n"
    assert expected in output, output
