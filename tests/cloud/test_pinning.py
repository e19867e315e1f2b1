"""A real guest runs on the CPU that was booked for it. No device of a real host is passed on."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from lab.cloudlab.cloud import Cloud, settle, vm_template
from lab.cloudlab.gates import Moment
from lab.cloudlab.guest import Guest
from lab.cloudlab.servers import Servers
from lab.hostlab import guests
from lab.hostlab.lab import Host
from oned.model.vm_states import State

pytestmark = [pytest.mark.integration, pytest.mark.alone, pytest.mark.timeout(500)]


def command(cloud: Cloud, line: str) -> str:
    program, *arguments = line.split()
    user, _, password = cloud.client.session.partition(":")
    login = ("--endpoint", cloud.client.endpoint, "--user", user, f"--password={password}")
    path = Path(sys.executable).with_name(program)
    return subprocess.check_output([path, *arguments, *login], text=True)


def pinned_cpu(guest: Guest, host: Host) -> str:
    """Return the booked CPU, which must be the only one on which the kernel runs the vCPU."""
    cpu = guest.cloud.info("vm", guest.vm).findtext("TEMPLATE/NUMA_NODE/CPUS", "")
    threads = host.virsh("qemu-monitor-command", f"one-{guest.vm}", "--hmp", "info cpus")
    (thread,) = re.findall(r"thread_id=(\d+)", threads)
    assert f"Cpus_allowed_list:\t{cpu}\n" in host.run("cat", f"/proc/{thread}/status")
    return cpu


def test_a_guest_stays_on_its_booked_cpu(cloud: Cloud, zone: Servers) -> None:
    first, second = cloud.lab.hosts
    template = vm_template(cloud.import_image("tiny", guests.tiny()))
    template += "TOPOLOGY = [PIN_POLICY = THREAD, MEMORY_ACCESS = shared]"
    guest = Guest.boot(cloud, zone, template)
    cloud.wait_for_boot(guest.vm)
    cpu = pinned_cpu(guest, second)

    cloud.call("host.update", cloud.host_id(first), f"ISOLCPUS = {cpu}", 1)
    with guest.leader_killed("boot", Moment.AFTER):
        guest.call("migrate", cloud.host_id(first), False, False, -1, 2)
    other = pinned_cpu(guest, first)
    assert other != cpu
    settle(lambda: cloud.info("host", cloud.host_id(second)).findtext("VMS/ID"))
    guest.change("migrate", cloud.host_id(second), True)
    assert pinned_cpu(guest, second) == other
    shown = command(cloud, f"onehost show {cloud.host_id(second)}")
    assert "PCI DEVICES" not in shown
    assert shown.split("NUMA")[1].count("X") == 1


def test_the_pci_commands_on_a_dummy_host(cloud: Cloud, zone: Servers) -> None:
    host = cloud.call("host.allocate", "dummy", "dummy", "dummy", -1)
    cloud.call("host.update", host, 'PCI_FILTER = "*"', 1)
    settle(lambda: cloud.info("host", host).find(".//PCI") is None)
    guest = Guest(cloud, zone, cloud.call("vm.allocate", "CPU = 1 MEMORY = 64", True))
    guest.change("deploy", host, False, 0)
    guest.act("poweroff", State.POWEROFF)
    command(cloud, f"onevm pci-attach {guest.vm} --pci_vendor 10de")
    command(cloud, f"onevm nic-attach {guest.vm} --network 0 --pci 81:00.3")
    command(cloud, f"onevm pci-detach {guest.vm} 0")
    shown = command(cloud, f"onehost show {host}")
    assert re.findall(rf"^{guest.vm} +(\S+) +\w+:\w+:\w+ ", shown, re.MULTILINE) == ["81:00.3"]
