"""The orders of a live migration on real hosts, without a zone."""

import asyncio
import re
from collections.abc import AsyncIterator, Iterator
from contextlib import closing
from pathlib import Path

import pytest

from lab.cloudlab import writers
from lab.hostlab import guests
from lab.hostlab.lab import Host, Lab
from oned.agent.protocol import Order, Result
from oned.controller.drivers.interface import Connection
from oned.controller.drivers.ssh.driver import SshDriver
from proof.orders import DATASTORES, Vm
from tests.cloud.contract_hosts import do, send, until
from tests.leaks import Capture

pytestmark = [pytest.mark.integration, pytest.mark.timeout(180)]

DISK = {"name": "disk.0", "source": None, "format": "raw", "size_mb": 1, "filesystem": ""}
EMULATOR = "<emulator>/etc/libvirt/qemu-migratable</emulator>"
RESTLESS = bytes.fromhex(
    "fb 31c0 8ed8 66b800001000 670f0138 66678900 660500100000 663d00003000 72ea f4 ebe1"
)
"""Boot code that writes to each page from 1 to 3 MiB at every tick of the timer.

It drops each page from the TLB first, or the emulator would notice only the first write. At
1 MiB/s, a pass over them takes longer than the second for which the highest throttle stops a guest.
"""


class Move:
    """A writing guest that runs on the first host, with a blank disk waiting on the second."""

    def __init__(self, lab: Lab, source: Connection, target: Connection) -> None:
        self.vm, self.source, self.target = Vm(), source, target
        self.here, self.there = lab.hosts

    async def prepare(self, image: str, code: bytes) -> None:
        vm = self.vm
        await do(self.source, vm.prepare(image))
        with self.here.path(vm.disk).open("r+b") as disk:
            disk.write(code)
            disk.seek(1 << 20)
            disk.write((bytes(8) + b"data" * 16382) * 640)  # Each 64 KiB is an empty slot.
        boot = vm.boot()
        console = "<graphics type='vnc' port='5910' passwd='secret'/></devices>"
        boot["work"]["xml"] = boot["work"]["xml"].replace("</devices>", EMULATOR + console)
        await do(self.source, boot)
        source = {"host": self.here.name, "path": vm.directory}
        files = {"source": source, "copies": [], "blanks": [DISK], "is_patient": False}
        await do(self.target, vm.order("receive", migration="m", **files))

    def order(self, action: str, port: int = 0) -> Order:
        target = {"host": self.there.name, "path": self.vm.directory}
        return self.vm.order(action, migration="m", target=target, mirrors={"vda": DISK}, port=port)

    async def begin_slowly(self, seconds: int = 600) -> asyncio.Task[Result]:
        self.here.virsh("migrate-setspeed", self.vm.domain, "2")
        lines: list[str] = []
        sending = send(self.source, self.order("send") | {"timeout_seconds": seconds}, lines)
        await until(lambda: "of 41 MiB left" in "".join(lines) or sending.done())
        return sending

    def tunnels(self) -> list[str]:
        """Return the IDs of the source's ssh processes that forward a migration."""
        script = "grep -lsza '^-L127[.]' /proc/[0-9]*/cmdline | cut -d/ -f3"
        return self.here.run("sh", "-c", script).split()

    def check_writes(self, host: Host, path: str = "") -> None:
        writers.check_tiny(host.path(path or self.vm.disk))


@pytest.fixture
def code(request: pytest.FixtureRequest) -> bytes:
    kind = getattr(request, "param", "light")
    return RESTLESS if kind == "restless" else guests.writer(heavy=kind == "heavy").read_bytes()


@pytest.fixture
def slow_link(lab: Lab) -> Iterator[None]:
    """Limit what the first host sends to 2 MB/s, which is less than the heavy writer writes."""
    limit = "root tbf rate 16mbit burst 128k latency 50ms"
    for link in ("eth0", "eth1"):
        lab.hosts[0].run(*f"tc qdisc add dev {link} {limit}".split(), user="root")
    yield
    for link in ("eth0", "eth1"):
        lab.hosts[0].run(*f"tc qdisc del dev {link} root".split(), user="root")


@pytest.fixture
async def move(lab: Lab, tiny_image: str, code: bytes) -> AsyncIterator[Move]:
    driver, token = SshDriver(lab.ssh_directory), {"history": "zone", "term": 1}
    source, target = [await driver.connect(host.address, token) for host in lab.hosts]
    with closing(source), closing(target):
        move = Move(lab, source, target)
        await move.prepare(tiny_image, code)
        yield move
        lab.heal_links()
        for connection in (source, target):
            await do(connection, move.vm.order("cleanup"))


async def test_the_source_resumes_the_guest_on_the_target(move: Move) -> None:
    vm, moved = move.vm, {"outcome": "done", "running": False, "details": {"moved": True}}
    assert await send(move.source, move.order("send", port=5911)) == moved
    assert move.there.virsh("domstate", vm.domain).strip() == "running"
    xml = move.there.virsh("dumpxml", "--security-info", vm.domain)
    assert "port='5911'" in xml
    assert "passwd='secret'" in xml
    assert move.there.path(vm.disk).read_bytes()[-8:] == b"datadata"
    assert await send(move.source, move.order("recall")) == moved
    move.check_writes(move.there)


async def test_neither_memory_nor_disk_crosses_the_network_in_clear_text(move: Move) -> None:
    """Loopback, where QEMU meets the tunnel, shows that a capture would find both markers."""
    dump = f"{move.vm.directory}/memory"
    move.here.virsh(
        "qemu-monitor-command", "--hmp", move.vm.domain, f'pmemsave 0xf0000 65536 "{dump}"'
    )
    in_memory = re.findall(rb"SeaBIOS[ -~]{8,}", move.here.path(dump).read_bytes())[0]
    assert in_memory not in move.here.path(move.vm.disk).read_bytes()
    network = Path(f"/proc/{move.there.pid}/ns/net")
    with (
        closing(Capture(network, with_loopback=False)) as wire,
        closing(Capture(network)) as inside,
    ):
        await do(move.source, move.order("send"))
    assert len(wire.content()) > 20 << 20
    for marker in (in_memory, b"data" * 16):
        assert (marker in wire.content(), marker in inside.content()) == (False, True)


async def test_a_migration_uses_the_address_that_the_target_names(move: Move) -> None:
    unused, second = (f"{move.there.address.rpartition('.')[0]}.{it}" for it in (98, 99))
    for address, error in ((move.here.address, "of the source"), (unused, f"to host {unused}")):
        order = move.order("send")
        order["work"] |= {"address": address, "migration": address}
        assert error in (await send(move.source, order))["message"]
    order = move.order("send")
    order["work"]["address"] = second
    move.there.run("iptables", "-A", "INPUT", "-d", second, user="root")
    move.there.run("ip", "address", "add", second, "dev", "eth0", user="root")
    try:
        await do(move.source, order)
    finally:
        move.there.run("ip", "address", "del", f"{second}/32", "dev", "eth0", user="root")
    counters = move.there.run("iptables", "-nvxL", "INPUT", user="root").splitlines()
    assert int(next(it for it in counters if second in it).split()[1]) > 20 << 20
    move.check_writes(move.there)
    assert not move.tunnels()
    assert not move.there.run("ss", "-Hltn", "sport", ">=", ":61000", "and", "src", "127.0.0.0/8")


async def test_a_port_that_libvirt_has_kept_reserved_is_tried_again(move: Move) -> None:
    refusal = "echo 'error: internal error: Failed to reserve port 61001' >&2; exit 1"
    case = f"*--disks-port*) if mkdir /var/tmp/refused; then {refusal}; fi"
    script = f'#!/bin/sh\ncase "$*" in {case}; esac\nexec /usr/bin/virsh "$@"\n'
    move.here.write("/usr/local/bin/virsh", script, 0o755)
    try:
        await do(move.source, move.order("send"))
    finally:
        move.here.path("/usr/local/bin/virsh").unlink()
    assert move.here.path("/var/tmp/refused").exists()
    move.check_writes(move.there)


async def test_a_guest_stays_when_its_tunnel_dies(move: Move) -> None:
    sending = await move.begin_slowly()
    (tunnel,) = move.tunnels()
    move.here.run("sh", "-c", f"kill -KILL {tunnel}")
    result = await sending
    assert (result["outcome"], result["running"]) == ("failed", True)
    assert result["details"] == {"moved": False}
    assert move.vm.domain not in move.there.virsh("list", "--name")
    move.check_writes(move.here)


@pytest.mark.usefixtures("slow_link")
@pytest.mark.parametrize("code", ["heavy"], indirect=True)
async def test_a_guest_that_outwrites_the_link_moves_despite_the_timeout(move: Move) -> None:
    order, lines = move.order("send"), []
    order["timeout_seconds"] = 20  # The disk alone needs 21 seconds.
    result = await send(move.source, order, lines)
    assert result["outcome"] == "done", (result, lines)
    move.check_writes(move.there)
    assert len(set(re.findall(r"of (\d+) MiB left, then the memory", "".join(lines)))) == 1


async def test_a_guest_moves_to_a_libvirt_without_synchronous_writes(move: Move) -> None:
    for host, case in (
        (move.there, "*version*) echo 'Running against daemon: 7.0.0'; exit"),
        (move.here, "*synchronous*) exit 1"),
    ):
        script = f'#!/bin/sh\ncase "$*" in {case}; esac\nexec /usr/bin/virsh "$@"\n'
        host.write("/usr/local/bin/virsh", script, 0o755)
    try:
        await do(move.source, move.order("send"))
    finally:
        for host in (move.here, move.there):
            host.path("/usr/local/bin/virsh").unlink()
    move.check_writes(move.there)


async def test_a_copy_that_hangs_on_a_dead_link_can_be_recalled(move: Move, lab: Lab) -> None:
    sending = await move.begin_slowly()
    lab.cut_link(move.here, move.there)
    queues = ("ss", "-Htn", "dport", "=", ":22", "and", "dst", move.there.address)
    await until(lambda: any(int(it.split()[2]) for it in move.here.run(*queues).splitlines()))
    result = await send(move.source, move.order("recall"))
    assert result == {"outcome": "done", "running": True, "details": {"moved": False}}
    assert (await sending)["outcome"] == "cancelled"
    assert not move.tunnels()
    assert move.here.virsh("domstate", move.vm.domain).strip() == "running"
    move.check_writes(move.here)


async def test_a_copy_that_stops_advancing_times_out(move: Move, lab: Lab) -> None:
    sending = await move.begin_slowly(seconds=20)
    lab.cut_link(move.here, move.there)
    assert "Not finished after 20 seconds" in (await sending)["message"]
    assert (await send(move.source, move.order("recall")))["details"] == {"moved": False}
    move.check_writes(move.here)


async def test_a_guest_that_dies_on_its_way_has_not_moved(move: Move) -> None:
    sending = await move.begin_slowly()
    move.here.virsh("destroy", move.vm.domain)
    result = await sending
    assert (result["running"], result["details"]) == (False, {"moved": False})


@pytest.mark.parametrize("code", ["restless"], indirect=True)
async def test_a_restless_guest_is_throttled_and_then_left_alone(move: Move) -> None:
    vm, order, lines = move.vm, move.order("send"), []
    order["work"]["mirrors"] = {}
    move.here.virsh("migrate-setspeed", vm.domain, "1")
    move.here.virsh("migrate-setmaxdowntime", vm.domain, "10")
    result = await send(move.source, order, lines)
    assert "does not converge" in result.pop("message", ""), lines
    assert result == {"outcome": "failed", "running": True, "details": {"moved": False}}
    assert "throttled by 99%" in "".join(lines)
    assert move.here.virsh("domstate", vm.domain).strip() == "running"


@pytest.mark.parametrize("code", ["heavy"], indirect=True)
async def test_disks_move_under_a_running_guest(move: Move) -> None:
    vm = move.vm
    old, new = ({"host": "", "path": it} for it in (vm.directory, f"{DATASTORES}/100/{vm.oid}"))
    assert "in use" in (await send(move.source, vm.order("vacate")))["message"]
    files = {"source": old, "copies": [], "blanks": [DISK], "is_patient": False}
    receive, mirror = vm.order("receive", migration="m", **files), move.order("send")
    receive["work"]["machine"]["directory"], mirror["work"]["target"] = new["path"], new
    await do(move.source, receive, mirror, vm.order("vacate"))
    assert f"{new['path']}/disk.0" in move.here.virsh("domblklist", vm.domain)
    assert move.here.path(f"{new['path']}/disk.0").read_bytes()[-8:] == b"datadata"
    assert not move.here.path(vm.directory).exists()
    move.check_writes(move.here, f"{new['path']}/disk.0")
