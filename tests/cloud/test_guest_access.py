"""Consoles, ports, commands and scheduled actions of one Linux guest, while leaders die."""

import os
import socket
import subprocess
from base64 import b64decode, b64encode
from collections.abc import Iterator
from pathlib import Path

import pytest

from lab.cloudlab.cloud import MIGRATABLE, Cloud, settle, vm_template
from lab.cloudlab.gates import Moment
from lab.cloudlab.guest import Guest
from lab.cloudlab.servers import Servers
from lab.hostlab import guests
from lab.hostlab.lab import Lab
from lab.processes import free_ports
from tests.cloud.started_guests import started

pytestmark = [pytest.mark.integration, pytest.mark.timeout(400)]

START_SCRIPT = b"""#!/bin/sh
nc -ll -p 7 -e cat &
qemu-ga --path /dev/vport* --statedir /run &
"""


@pytest.fixture(scope="module")
def key(tmp_path_factory: pytest.TempPathFactory) -> Path:
    path = tmp_path_factory.mktemp("user") / "key"
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", path], check=True)
    return path


@pytest.fixture(scope="module")
def guest(zone: Servers, lab: Lab, key: Path) -> Iterator[Guest]:
    cloud = Cloud(zone.client(), lab)
    context = f"""CONTEXT = [START_SCRIPT_BASE64 = "{b64encode(START_SCRIPT).decode()}",
        SSH_PUBLIC_KEY = "{key.with_suffix(".pub").read_text().strip()}", """
    template = vm_template(cloud.import_image("linux", guests.linux()), guests.LINUX_MEMORY_MB)
    template = template.replace("CONTEXT = [", context) + MIGRATABLE + "GRAPHICS = [TYPE = VNC]"
    guest = Guest.boot(cloud, zone, template)
    guest.page()
    settle(lambda: onevm(guest, "exec", "true", "--wait")[2], 60)
    yield guest
    assert not zone.exceptions()


def onevm(guest: Guest, *arguments: str, stdin: bytes = b"") -> tuple[int, bytes, str]:
    with started(guest, *arguments) as process:
        output, errors = process.communicate(stdin, 90)
        return process.returncode, output, errors.decode()


def result(guest: Guest) -> tuple[str, bytes]:
    def item(name: str) -> str:
        return guest.cloud.info("vm", guest.vm).findtext(f"TEMPLATE/QEMU_GA_EXEC/{name}", "")

    settle(lambda: item("STATUS") == "EXECUTING")
    return item("STATUS"), b64decode(item("STDOUT")) + b64decode(item("STDERR"))


def test_vnc_needs_no_open_port(guest: Guest) -> None:
    with started(guest, "vnc", "--local-port", str(port := free_ports(1)[0])) as process:
        assert b"Listening" in process.stdout.readline(), process.stderr.read()
        with (
            socket.create_connection(("127.0.0.1", port), 60) as viewer,
            viewer.makefile("rb") as replies,
        ):
            viewer.sendall(replies.read(12))
            assert replies.read(2) == b"\1\1"  # one security type: none
            viewer.sendall(b"\1\1")
            name_length = replies.read(28)[-1]
            assert replies.read(name_length) == f"QEMU (one-{guest.vm})".encode()


def test_ssh_returns_output_and_status(guest: Guest, key: Path) -> None:
    options = (
        f"-F none -i {key} -oUserKnownHostsFile={key}.hosts -oStrictHostKeyChecking=accept-new"
    )
    status, output, errors = onevm(
        guest, "ssh", "--ssh-options", options, "--cmd", "echo $USER; exit 3"
    )
    assert (status, output, errors.splitlines()[1:]) == (3, b"root\n", [])
    assert onevm(guest, "ssh", "--direct", "--ssh-options", options, "--cmd", "true") == (
        0,
        b"",
        "",
    )


def test_a_port_carries_data_in_both_directions_and_leaves_no_process(guest: Guest) -> None:
    data = os.urandom(8 << 20)
    status, output, errors = onevm(guest, "port-forward", "7", "--stdio", stdin=data)
    assert (status, errors, output == data) == (0, "", True)
    assert "Connection refused" in onevm(guest, "port-forward", "81", "--stdio")[2]
    settle(lambda: "agent.streams" in guest.cloud.lab.hosts[1].run("ps", "axww"), 30)


@pytest.mark.parametrize(
    ("host", "message"), [(1, "no direct route"), (0, "guest does not answer")]
)
def test_a_lease_of_a_hosts_address_does_not_reach_that_host(
    guest: Guest, host: int, message: str
) -> None:
    cloud = guest.cloud
    addresses = f"AR = [TYPE = IP4, IP = {cloud.lab.hosts[host].address}, SIZE = 1]"
    network = cloud.ensure("vn", f"overlap-{host}", f"VN_MAD = bridge BRIDGE = br0 {addresses}", -1)
    image = cloud.import_image("tiny", guests.tiny())
    template = f"CPU = 0.05 MEMORY = 16 DISK = [IMAGE_ID = {image}] NIC = [NETWORK_ID = {network}]"
    other = Guest.boot(cloud, guest.zone, template)
    assert message in onevm(other, "port-forward", "22", "--stdio")[2]
    assert "qemu-guest-agent runs" in onevm(other, "exec", "true", "--wait")[2]


def test_the_same_addresses_on_another_bridge_do_not_reach_the_guest(guest: Guest) -> None:
    cloud = guest.cloud
    addresses = f"AR = [TYPE = IP4, IP = {cloud.address(guest.vm)}, SIZE = 1]"
    network = cloud.ensure("vn", "twin", f"VN_MAD = bridge BRIDGE = br1 {addresses}", -1)
    image = cloud.import_image("tiny", guests.tiny())
    template = f"CPU = 0.05 MEMORY = 16 DISK = [IMAGE_ID = {image}] NIC = [NETWORK_ID = {network}]"
    twin = Guest.boot(cloud, guest.zone, template)
    assert "no direct route" in onevm(twin, "port-forward", "7", "--stdio")[2]


def test_a_command_has_input_output_and_a_status(guest: Guest) -> None:
    command = "sh -c 'cat; echo bad >&2; exit 4'"
    assert onevm(guest, "exec", command, "--stdin", "é", "--wait") == (4, "é".encode(), "bad\n")
    assert "No such file" in onevm(guest, "exec", "missing", "--wait")[2]
    _, output, errors = onevm(guest, "exec", "seq 20000", "--wait")
    assert (len(output), "truncated" in errors) == (32 << 10, True)


def test_a_failover_neither_repeats_a_command_nor_ends_a_console(guest: Guest) -> None:
    with started(guest, "console") as console:
        assert b"Connected" in console.stderr.readline()
        with guest.leader_killed("exec", Moment.AFTER):
            guest.call("exec", "sh -c 'echo >>/run/runs; wc -l </run/runs'", "")
        assert result(guest) == ("DONE", b"1\n")
        assert onevm(guest, "exec-retry", "--wait") == (0, b"2\n", "")
        console.stdin.write(b"\necho runs=$(wc -l </run/runs)\n")
        assert any(b"runs=2" in line for line in console.stdout)
        console.stdin.write(b"\x1d")
        assert console.wait(30) == 0
    settle(lambda: "agent.streams" in guest.cloud.lab.hosts[1].run("ps", "axww"), 30)
    with guest.leader_killed("exec", Moment.BEFORE):
        guest.call("retryexec")
    assert result(guest) == ("DONE", b"3\n")


def test_a_command_survives_a_migration_and_is_cancelled_with_its_children(guest: Guest) -> None:
    guest.change("exec", "sh -c 'sleep 9999; true'", "")
    guest.change("migrate", guest.cloud.host_id(guest.cloud.lab.hosts[0]), True)
    with guest.leader_killed("exec-cancel", Moment.AFTER):
        guest.call("cancelexec")
    assert result(guest) == ("CANCELLED", b"")
    status, output, _ = onevm(guest, "exec", "ps", "--wait")
    assert (status, b"sleep 9999" in output) == (0, False)


def test_a_scheduled_action_runs_once_through_a_failover(guest: Guest) -> None:
    cloud = guest.cloud
    tiny = Guest.boot(cloud, guest.zone, vm_template(cloud.import_image("tiny", guests.tiny())))
    cloud.wait_for_boot(tiny.vm)
    with tiny.leader_killed("reset", Moment.AFTER):
        assert onevm(tiny, "reboot", "--hard", "--schedule", "now")[0] == 0
    cloud.wait_for_boot(tiny.vm, 2)
    assert tiny.call("log").count("has begun") == 1
