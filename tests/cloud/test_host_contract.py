"""What a leader may expect of a host. Each check runs on the simulator's host and on a real one."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import closing
from unittest.mock import ANY

import pytest

from oned.controller.drivers.interface import Connection, TokenRejected
from proof.orders import DATASTORES, Subject, Vm, disk, origin
from tests.cloud.contract_hosts import (
    JOURNAL,
    Host,
    RealHost,
    SimulatedHost,
    do,
    events,
    send,
    until,
)

pytestmark = [pytest.mark.integration, pytest.mark.timeout(180)]

RUNNING = {"outcome": "done", "running": True}
BOOTED = {**RUNNING, "details": {"machine": ANY, "cpu_mode": ANY}}
OFF = {"outcome": "done", "running": False}


@pytest.fixture(params=["simulated", "real"])
async def host(request: pytest.FixtureRequest) -> AsyncIterator[Host]:
    get = request.getfixturevalue
    made = RealHost(get("lab"), get("tiny_image")) if request.param == "real" else SimulatedHost()
    with closing(made):
        yield made


@pytest.fixture
async def leader(host: Host) -> Connection:
    return await host.connect()


async def test_the_survey_returns_the_record_of_an_order(host: Host, leader: Connection) -> None:
    vm = Vm()
    sealed = f"onezone-vm-record:1:{vm.name}:0:zone:5:{'A' * 3000}"
    record = {"directory": vm.directory, "sealed": sealed, "serial": 0, "is_detached": False}
    await send(leader, vm.prepare(host.image))
    assert await send(leader, {**vm.boot(), "record": record}) == BOOTED
    query = {"query": "survey-vms", "root": DATASTORES, "with_domains": True, "after": ""}
    page = (await leader.ask({**query, "local": [], "shared": [], "skipped": []}))["details"]
    (directory,) = (entry for entry in page["directories"] if entry["subject"] == vm.name)
    (domain,) = (entry for entry in page["domains"] if entry["uuid"] == vm.name)
    assert ("".join(directory["record"]), domain["disks"][0]["source"]) == (sealed, vm.disk)
    assert await send(leader, vm.order("cleanup")) == OFF
    assert not host.names(vm.directory)


async def test_each_order_of_a_life_cycle_acts_once(host: Host, leader: Connection) -> None:
    vm = Vm()
    assert await send(leader, vm.prepare(host.image)) == OFF
    boot = vm.boot(context_disk="disk.1", context={"PASSWORD": "s3cret"})
    for boots, order in enumerate([boot, vm.order("reboot"), vm.order("reset")], 1):
        results = await asyncio.gather(send(leader, order), send(leader, order))
        assert results == [BOOTED if order is boot else RUNNING] * 2
        await until(lambda boots=boots: host.boots(vm) == boots)
    assert await send(leader, vm.order("shutdown")) == OFF
    assert await send(leader, boot) == BOOTED, "its first result"
    assert (host.starts(vm), host.boots(vm)) == (1, 3)
    assert events(host, boot) == [("received", 1), ("working", 1), ("finished", 1)]
    assert b"PASSWORD='s3cret'" in host.read(f"{vm.directory}/disk.1")
    assert b"s3cret" not in host.read(f"{JOURNAL}/orders/{vm.name}.json")
    assert (await send(leader, vm.order("reboot")))["outcome"] == "failed"
    assert await send(leader, vm.order("cleanup")) == OFF
    assert not {str(vm.oid), f".{vm.name}"} & set(host.names(f"{DATASTORES}/0"))


async def test_failures_have_a_reason_and_leave_no_files(host: Host, leader: Connection) -> None:
    vm = Vm()
    for order in (vm.prepare("/shared/none"), vm.prepare("/shared/none", host.storage), vm.boot()):
        result = await send(leader, order)
        assert "No such file" in result.pop("message")
        assert result == {"outcome": "failed", "running": False}
    assert host.names(vm.directory) == [".owner"]


async def test_no_guest_boots_if_its_pci_device_has_moved(host: Host, leader: Connection) -> None:
    vm = Vm()
    await send(leader, vm.prepare(host.image))
    result = await send(leader, vm.boot(pci_devices={"0000:02:00.0": ["ffff", "ffff", "0302"]}))
    assert "no longer at 0000:02:00.0" in result["message"]
    assert host.starts(vm) == 0


async def test_a_new_leader_takes_over_a_copy(host: Host, leader: Connection) -> None:
    vm, lines = Vm(), []
    order = vm.prepare(host.image)
    with host.holding():
        old = send(leader, order)
        await until(host.calls)
        new = send(await host.connect(term=2), order, lines)
        await until(lambda: lines)
        assert lines == [f"Copying {host.image} to {vm.disk}"]
    assert await new == OFF
    assert host.calls() == 1
    assert events(host, order) == [("received", 1), ("working", 1), ("working", 2), ("finished", 2)]
    for refused in (old, send(leader, vm.boot()), host.connect(term=1)):
        with pytest.raises(TokenRejected, match="term 2"):
            await refused


async def test_work_goes_on_without_its_leader(host: Host, leader: Connection) -> None:
    vm = Vm()
    order = vm.prepare(host.image)
    with host.holding():
        call = send(leader, order)
        await until(host.calls)
        call.cancel()
        leader.close()
    await until(lambda: ("finished", 1) in events(host, order))
    assert host.names(vm.directory) == [".owner", "disk.0"]


async def test_a_later_order_cancels_earlier_ones(host: Host, leader: Connection) -> None:
    vm = Vm()
    with host.holding():
        copy, delayed = send(leader, vm.prepare(host.image)), vm.boot()
        await until(host.calls)
        assert await send(await host.connect(), vm.order("inspect")) == OFF
        assert (await copy)["outcome"] == "cancelled"
    assert (await send(leader, delayed))["outcome"] == "cancelled"
    assert host.names(vm.directory) == [".owner"]


async def test_a_guest_that_ignores_shutdown_is_destroyed(host: Host, leader: Connection) -> None:
    vm, lines = Vm(), []
    await do(leader, vm.prepare(host.deaf_image()), vm.boot())
    patient = send(leader, vm.order("shutdown"), lines)
    await until(lambda: lines)
    result = await send(leader, vm.order("shutdown", seconds=1), lines)
    assert "so it was destroyed" in result.pop("warning")
    assert result == OFF
    assert "destroying it" in lines[-1]
    assert (await patient)["outcome"] == "cancelled"


async def test_a_restored_zone_replaces_its_past(host: Host) -> None:
    vm = Vm()
    for term, history in ((9, "zone"), (2, "zone.first"), (1, "zone.second")):
        vm.sequence = term
        await do(await host.connect(term, history), vm.order("inspect"))
    for history, reason in (("zone", "restored"), ("zone.first", "restored"), ("other", "rm /")):
        with pytest.raises(TokenRejected, match=reason):
            await host.connect(99, history)


async def test_another_vm_with_the_same_id_is_not_harmed(host: Host, leader: Connection) -> None:
    old = Vm()
    await do(leader, old.prepare(host.image), old.boot())
    await host.let_guest_write(old)
    written, new = host.read(old.disk), Vm(old.oid)
    for order in (new.order("shutdown"), new.order("cleanup"), new.prepare(host.image)):
        assert await send(leader, order) == OFF
    assert "Another VM runs" in (await send(leader, new.boot()))["message"]
    (aside,) = (name for name in host.names(f"{DATASTORES}/0") if name.startswith(f"{old.oid}."))
    assert host.read(f"{DATASTORES}/0/{aside}/disk.0") == written != host.read(new.disk)
    assert await send(leader, old.order("inspect")) == RUNNING


async def test_a_lost_journal_repeats_no_boot_and_no_copy(host: Host, leader: Connection) -> None:
    vm = Vm()
    await do(leader, vm.prepare(host.image), boot := vm.boot())
    await host.let_guest_write(vm)
    host.crash_guest(vm)
    written = host.read(vm.disk)
    host.lose_journal()
    leader = await host.connect()
    result = await send(leader, boot)
    assert (result["outcome"], result["running"], host.starts(vm)) == ("unknown", False, 1)
    await do(leader, vm.prepare(host.image))
    assert host.read(vm.disk) == written


async def test_a_disk_is_saved_to_the_storage_host(host: Host, leader: Connection) -> None:
    first, second = Vm(), Vm()
    image = {"host": host.storage, "path": f"{DATASTORES}/persistent"}
    await do(leader, first.prepare(host.image, host.storage), first.boot())
    await host.let_guest_write(first)
    assert (await send(leader, first.order("save", disks={"disk.0": image})))["outcome"] == "failed"
    await do(leader, first.order("destroy"), first.order("save", disks={"disk.0": image}))
    await do(leader, second.prepare(image["path"], host.storage))
    assert host.read(second.disk) == host.read(first.disk)


async def test_images_are_imported_cloned_and_removed(host: Host, leader: Connection) -> None:
    image, store, source = Subject(), f"{DATASTORES}/1", origin(host.image, safe="/shared")
    path, found = f"{store}/image", {"outcome": "done", "format": "raw", "size_mb": 1}
    assert await leader.ask({"query": "stat", "origin": source}) == found
    assert (await leader.ask({"query": "measure", "directory": store}))["space"]["free_mb"] > 0
    assert await send(leader, image.order("import", path=path, origin=source, size_mb=1)) == found
    assert await send(leader, Subject().order("create", directory=store, disk=disk(path))) == found
    assert "Not allowed" in (await leader.ask({"query": "stat", "origin": origin(path)}))["message"]
    await do(leader, image.order("remove", path=path), image.order("remove", path=path))
    assert host.names(store) == ["disk.0"]


async def test_reports_follow_the_domains(host: Host, leader: Connection) -> None:
    vm = Vm()
    reports = leader.reports(hypervisor="qemu", datastores=DATASTORES, interval_seconds=3600)
    report = await anext(reports)
    assert (report["domains"], report["problems"]) == ({}, [])
    assert 0 < report["used_memory_kb"] < report["total_memory_kb"]
    await do(leader, vm.prepare(host.image), vm.boot())
    report = await anext(reports)
    assert report["domains"] == {vm.domain: vm.name}
    assert f"0/{vm.oid}" in report["directories"]
    host.crash_guest(vm)
    assert (await anext(reports))["domains"] == {}


async def test_silence_of_libvirt_is_not_a_result(host: Host, leader: Connection) -> None:
    vm, lines = Vm(), []
    await do(leader, vm.prepare(host.image), vm.boot())
    with host.without_libvirt():
        inspection = send(leader, vm.order("inspect"), lines)
        reports = leader.reports(hypervisor="qemu", datastores=DATASTORES, interval_seconds=3600)
        report = await anext(reports)
        await until(lambda: lines)
        assert (report["domains"], report["problems"]) == (None, lines[:1])
    assert await inspection == RUNNING


async def test_a_paused_guest_is_reported_and_woken(host: Host, leader: Connection) -> None:
    vm = Vm()
    await do(leader, vm.prepare(host.image), vm.boot())
    await host.let_guest_write(vm)
    reports = leader.reports(hypervisor="qemu", datastores=DATASTORES, interval_seconds=3600)
    assert (await anext(reports))["halted"] == {}
    for order, result in ((vm.order("inspect", wake=True), RUNNING), (vm.order("shutdown"), OFF)):
        host.pause_guest(vm)
        assert (await anext(reports))["halted"][vm.domain].startswith("paused (user)")
        assert await send(leader, order) == result
        assert (await anext(reports))["halted"] == {}
