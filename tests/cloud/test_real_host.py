"""What only a real host can show of the agent: killed processes, bridges, SSH, a full disk."""

from collections.abc import AsyncIterator
from contextlib import closing

import pytest

from lab.hostlab import guests
from lab.hostlab.lab import Lab
from oned.controller.drivers.interface import TokenRejected, Unreachable
from proof.orders import DATASTORES, Subject, Vm, disk
from tests.cloud.contract_hosts import RealHost, do, send, until

pytestmark = [pytest.mark.integration, pytest.mark.timeout(180)]

KVM = False  # A test expects the advice for a host without it.


@pytest.fixture
async def host(lab: Lab, tiny_image: str) -> AsyncIterator[RealHost]:
    with closing(RealHost(lab, tiny_image)) as made:
        yield made


async def test_a_start_keeps_the_lock_of_a_killed_agent(host: RealHost) -> None:
    leader, vm, lines = await host.connect(), Vm(), []
    await do(leader, vm.prepare(host.image))
    with host.holding("virsh", "create"):
        lost = send(leader, vm.boot())
        await until(lambda: host.calls("virsh"))
        host.node.run("kill", "-9", host.read("/var/tmp/virsh.calls").decode().strip())
        with pytest.raises(Unreachable):
            await lost
        inspection = send(await host.connect(term=2), vm.order("inspect"), lines)
        await until(lambda: lines or inspection.done())
    assert await inspection == {"outcome": "done", "running": True}


async def test_a_missing_bridge_is_created_and_bad_xml_is_not_quoted(host: RealHost) -> None:
    leader, vm = await host.connect(), Vm()
    host.node.run("sudo", "ip", "link", "add", "uplink", "type", "veth")
    await do(leader, vm.prepare(host.image))
    taken = await send(leader, vm.boot(bridges=[{"name": "new0", "phydev": "eth1"}]))
    assert "in another bridge" in taken["message"]
    boot = vm.boot(bridges=[{"name": "new0", "phydev": "uplink"}], xml="<domain passwd='s3cret' <")
    message = (await send(leader, boot))["message"]
    assert "invalid XML" in message
    assert "s3cret" not in message
    assert "uplink" in host.node.run("ip", "link", "show", "up", "master", "new0")


async def test_a_report_names_the_fix_for_each_problem(host: RealHost) -> None:
    leader = await host.connect()
    report = await anext(leader.reports(hypervisor="kvm", datastores="/srv/a", interval_seconds=60))
    kvm, directory = report["problems"]
    assert "-i qemu -v qemu" in kvm
    assert "br0" in report["attributes"]["BRIDGES"].split()
    host.node.run(*directory.partition("sudo ")[2].split(), user="root")
    reports = leader.reports(hypervisor="qemu", datastores="/srv/a", interval_seconds=60)
    assert (await anext(reports))["problems"] == []


async def test_a_report_has_machine_types_cpu_models_and_nodes(host: RealHost) -> None:
    leader = await host.connect()
    report = await anext(leader.reports(hypervisor="qemu", datastores="/a", interval_seconds=60))
    measured, known = report["usage"]["nodes"], report["inventory"]["nodes"]
    assert [it["free_kb"] + it["used_kb"] for it in measured] == [it["memory_kb"] for it in known]
    attributes = report["attributes"]
    assert {"pc", "q35"} <= set(attributes["KVM_MACHINES"].split(" "))
    assert "qemu64" in attributes["KVM_CPU_MODELS"].split(" ")
    assert "sse2" in attributes["KVM_CPU_FEATURES"].split(",")
    assert attributes["KVM_CPU_MODEL"]


async def test_copies_between_hosts_are_sparse_and_need_a_key(host: RealHost) -> None:
    leader, vm = await host.connect(), Vm()
    host.storage_node.run("qemu-img", "create", "/var/tmp/it's large", "100G")
    key = host.node.path("/var/lib/one/.ssh/id_ed25519")
    hidden = key.rename(key.with_name("hidden"))
    try:
        refused = await send(leader, vm.prepare(host.image, host.storage))
        assert f"ssh-copy-id {host.storage}" in refused["message"]
        await do(leader, Vm().prepare(host.image, host.node.address))  # its own address
    finally:
        hidden.rename(key)
    await do(leader, vm.prepare("/var/tmp/it's large", host.storage))
    status = host.node.path(vm.disk).stat()
    assert (status.st_size, status.st_mode & 0o777) == (100 << 30, 0o600)
    assert status.st_blocks < 1000


async def test_a_clone_is_pushed_to_a_storage_host_and_removed_there(host: RealHost) -> None:
    leader, image, directory = await host.connect(), Subject(), f"{DATASTORES}/177"
    clone = {"directory": directory, "disk": disk(host.image), "host": host.storage}
    await do(leader, image.order("create", **clone), image.order("create", **clone))
    (pushed,) = host.storage_node.path(directory).iterdir()
    assert pushed.read_bytes() == guests.tiny().read_bytes()
    assert not host.node.path(directory).exists()
    pushed.with_name("disk.0.part-1").touch()
    await do(leader, image.order("remove", path=f"{directory}/disk.0", host=host.storage))
    assert not list(pushed.parent.iterdir())


async def test_empty_disks_are_formatted_and_copies_grow(host: RealHost) -> None:
    leader, vm = await host.connect(), Vm()
    disks = [
        disk(disk_format="qcow2", size_mb=8, filesystem="ext4"),
        disk(vm.disk, disk_format="qcow2", size_mb=16) | {"name": "grown"},
        disk(vm.disk, size_mb=32) | {"name": "looks-like-qcow2"},
        disk(filesystem="swap") | {"name": "swap"},
    ]
    await do(leader, vm.order("prepare", disks=disks))
    assert host.names(vm.directory) == [".owner", *(one["name"] for one in disks)]
    script = (
        "qemu-img convert grown raw; /sbin/blkid -o value -s TYPE raw swap; stat -c%s raw look*"
    )
    found = host.node.run("sh", "-c", f"cd {vm.directory}; {script}")
    assert found.split() == ["ext4", "swap", str(16 << 20), str(32 << 20)]


async def test_a_vm_can_be_deleted_when_the_disk_is_full(host: RealHost) -> None:
    # It must hold the agent, and twice the journal's reserve.
    small = "mount -t tmpfs -o size=16m,mode=755,uid=oneadmin tmpfs /var/lib/one"
    host.node.run(*small.split(), user="root")
    try:
        leader, vm = await host.connect(), Vm()
        await do(leader, vm.prepare(host.image))
        host.node.run("sh", "-c", f"! cat /dev/zero >>{vm.disk}")
        await do(leader, vm.order("cleanup"), Vm().prepare(host.image))
    finally:
        host.node.run("umount", "--lazy", "/var/lib/one", user="root")


async def test_the_power_button_is_repeated_also_by_the_next_leader(host: RealHost) -> None:
    leader, vm = await host.connect(), Vm()
    await do(leader, vm.prepare(host.deaf_image()), vm.boot())
    order = vm.order("shutdown")
    with host.holding("virsh", "shutdown"):
        old = send(leader, order)
        await until(lambda: host.calls("virsh"))
        new = send(await host.connect(term=2), order)
    with pytest.raises(TokenRejected):
        await old
    await until(lambda: host.calls("virsh") >= 3)
    host.crash_guest(vm)
    assert await new == {"outcome": "done", "running": False}
