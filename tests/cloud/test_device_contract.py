"""The host's actions on devices, in a q35 domain without fixed addresses, as 0.2 starts them."""

from collections.abc import AsyncIterator
from contextlib import closing

import pytest

from oned.agent.protocol import Order
from proof.orders import Vm, disk
from tests.cloud.contract_hosts import Host, RealHost, SimulatedHost, do, send

pytestmark = [pytest.mark.integration, pytest.mark.timeout(180)]

SCSI = "<controller type='scsi' index='0' model='virtio-scsi'/>"
VOLUME = {**disk(), "name": "disk.1"}


@pytest.fixture(params=["simulated", "real"])
async def host(request: pytest.FixtureRequest) -> AsyncIterator[Host]:
    get = request.getfixturevalue
    made = RealHost(get("lab"), get("tiny_image")) if request.param == "real" else SimulatedHost()
    with closing(made):
        yield made


def hotplug(vm: Vm, action: str, target: str, seconds: int = 60) -> Order:
    is_scsi = target.startswith("sd")
    address = "" if is_scsi else "<address type='pci' bus='9' slot='0'/>"
    device = f"""<disk type='file' device='disk'>
        <source file='{vm.directory}/disk.1'/><target dev='{target}'/>{address}</disk>"""
    return vm.order(action, seconds, device=device, controllers=[SCSI] * is_scsi, nics=[])


async def test_a_disk_is_safe_until_it_is_unplugged(host: Host) -> None:
    leader, vm = await host.connect(), Vm()
    await do(leader, vm.prepare(host.image), vm.boot(), vm.order("create-disk", disk=VOLUME))
    await do(leader, hotplug(vm, "plug", "sda"), hotplug(vm, "plug", "sda"))
    assert (await send(leader, hotplug(vm, "find", "sda")))["details"] == {"attached": True}
    persistent = {**disk("/var/tmp/image"), "name": "disk.1"}
    for action in ("create-disk", "save-disk", "delete-disk"):
        assert "in use" in (await send(leader, vm.order(action, disk=persistent)))["message"]

    await do(leader, hotplug(vm, "unplug", "sda"), hotplug(vm, "unplug", "sda"))
    assert (await send(leader, hotplug(vm, "find", "sda")))["details"] == {"attached": False}
    await do(leader, vm.order("delete-disk", disk=VOLUME))
    assert host.names(vm.directory) == [".owner", "disk.0"]


@pytest.mark.parametrize("host", ["real"], indirect=True)
async def test_the_spare_port_is_used_and_an_ignored_unplug_fails(host: Host) -> None:
    leader, vm = await host.connect(), Vm()
    await do(leader, vm.prepare(host.image), vm.boot(), vm.order("create-disk", disk=VOLUME))
    await host.let_guest_write(vm)
    await do(leader, hotplug(vm, "plug", "vdb"))
    assert "Power the VM off" in (await send(leader, hotplug(vm, "plug", "sda")))["message"]
    result = await send(leader, hotplug(vm, "unplug", "vdb", seconds=2))
    assert "did not release vdb" in result["message"]
    assert (await send(leader, hotplug(vm, "find", "vdb")))["details"] == {"attached": True}


async def test_a_leftover_disk_is_moved_aside(host: Host) -> None:
    leader, vm = await host.connect(), Vm()
    await do(leader, vm.prepare(host.image), vm.order("create-disk", disk=VOLUME))
    await do(leader, vm.order("create-disk", disk=VOLUME))
    names = [name.partition("-")[0] for name in host.names(vm.directory)]
    assert names == [".owner", "disk.0", "disk.1", "disk.1.stale"]
