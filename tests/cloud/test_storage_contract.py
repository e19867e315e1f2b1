"""The contract of every storage backend, on simulated hosts and on real ones.

The backends are discovered, and their declared capabilities select the tests. ``storage_hosts``
must have hosts for each.
"""

from collections.abc import AsyncIterator, Callable
from contextlib import aclosing, closing
from posixpath import dirname
from typing import Any

import pytest

from lab.hostlab.lab import Lab
from oned import fsck
from oned.agent import storage
from oned.agent.protocol import Order, disk_types
from oned.model.calls.template_argument import TemplateArgument
from oned.model.tables import orders
from oned.resources.datastores import Datastore, backends, measurements
from oned.resources.datastores.backends import Backend
from oned.resources.hosts.model import MONITORED, Host
from oned.resources.images import Image, creation
from oned.resources.reactions import results
from oned.resources.vms.model import Vm as StoredVm
from proof.discovery import modules_of
from proof.orders import DATASTORES, Subject
from tests.cloud import storage_hosts
from tests.cloud.contract_hosts import do, send
from tests.cloud.storage_guests import VARIANTS, Guest, is_outside, refused
from tests.cloud.storage_hosts import SHARED, Pair, SimulatedPair
from tests.oned.resources.support import storage_zone
from tests.oned.resources.support.decisions import ALICE, ONEADMIN, Known, new_call

pytestmark = [pytest.mark.integration, pytest.mark.timeout(240)]


def has_links(backend: Backend) -> bool:
    """Whether guests use persistent images in place."""
    return (backend.images or backend).shares_volumes


def case(backend: Backend, *kind: str) -> Any:
    limit = pytest.mark.timeout(getattr(storage_hosts.of(backend), "TIMEOUT_SECONDS", 240))
    return pytest.param(backend, *kind, id="-".join((VARIANTS[backend].name, *kind)), marks=limit)


KINDS = [
    case(it, kind)
    for it in VARIANTS
    for kind, has in (("copy", True), ("thin", it.thin_formats), ("link", has_links(it)))
    if has
]


def where(is_able: Callable[[Backend], object]) -> pytest.MarkDecorator:
    return pytest.mark.parametrize("backend", [case(it) for it in VARIANTS if is_able(it)])


@pytest.fixture(params=["simulated", "real"])
async def pair(request: pytest.FixtureRequest, backend: Backend) -> AsyncIterator[Pair]:
    prefix = f"[{request.param}-{VARIANTS[backend].name}"
    assert prefix in request.node.name, "Parts select by this prefix: put the backend first"
    hosts = storage_hosts.of(backend)
    made = hosts.Simulated() if request.param == "simulated" else hosts.real(request)
    made.backend = backend
    with closing(made):
        await made.connect()
        yield made


def image_for(pair: Pair, kind: str) -> str:
    return pair.new_persistent_image() if kind == "link" else pair.new_image()


def test_each_backend_has_both_halves_and_test_hosts() -> None:
    folders = {it.backend for it in disk_types.declared()}
    assert {it.disk_type for it in backends.ALL} >= set(disk_types.declared())
    for it in backends.ALL:
        assert it.disk_type == disk_types.named(it.disk_type.name).with_driver(it.tm_mads[0])
    assert storage.backends().keys() == folders
    assert {it.__name__.rpartition(".")[2] for it in modules_of(storage_hosts.__name__)} == folders
    stores = [name for it in storage.backends().values() for name in it.stores]
    assert sorted(stores) == sorted(it.name for it in backends.ALL)
    drivers = [driver for it in backends.ALL for driver in it.tm_mads]
    assert len(drivers) == len(set(drivers))


@where(lambda _backend: True)
@pytest.mark.parametrize("pair", ["simulated"], indirect=True)
async def test_a_host_carries_out_the_servers_orders(pair: SimulatedPair, backend: Backend) -> None:
    """From new datastores to a guest that writes, and back, with fsck's own count at each step."""
    host = pair.hosts[0]

    async def settle(result: int) -> int:
        while rows := orders.ROWS.find(zone):
            row = orders.OpenOrder.parse(rows[0].body)
            outcome = await send(host, row.order)
            assert outcome["outcome"] == "done", outcome
            zone.decide(results.finish, row, outcome)
        assert not fsck.check(zone)
        return result

    async def add_datastore(text: str) -> int:
        text += f" TM_MAD={backend.tm_mads[0]} {VARIANTS[backend].settings}"
        oid = zone(ONEADMIN, "one.datastore.allocate", TemplateArgument.parse(text), -1)
        made = Datastore.load(zone, oid)
        pair.add_datastore(oid, is_system=made.is_system)
        if made.has_own_space:
            found = await host.ask(measurements.query(new_call(zone, ONEADMIN), made))
            assert found["space"]["free_mb"]
            zone.decide(measurements.record, oid, found)
        return oid

    with closing(storage_zone.prepared(Known())) as zone:
        host_id = zone(ONEADMIN, "one.host.allocate", "node", "kvm", "kvm", -1)
        with zone.draft() as draft:
            draft.edit(Host, host_id).state = MONITORED
        images = await add_datastore(f"NAME=images DS_MAD={backend.ds_mad} BRIDGE_LIST=a")
        system = await add_datastore("NAME=vms TYPE=SYSTEM_DS")
        os = await settle(storage_zone.allocate(zone, name="os", datastore=images))
        if backend.can_change_persistence:
            copy = await settle(zone(ALICE, "one.image.clone", os, "kept", -1))
            zone(ALICE, "one.image.persistent", copy, True)
        else:
            with zone.draft(ALICE) as draft:
                copy = creation.clone(draft, os, "kept", persistent=True).oid
            await settle(copy)
        sources = [Image.load(zone, oid).source for oid in (os, copy)]
        text = "CPU=1 MEMORY=64 DISK=[IMAGE=os, SIZE=30] DISK=[IMAGE=kept] DISK=[TYPE=fs, SIZE=5]"
        vm = zone(ALICE, "one.vm.allocate", TemplateArgument.parse(text), True)
        await settle(zone(ONEADMIN, "one.vm.deploy", vm, host_id, False, system, ""))
        stored = StoredVm.load(zone, vm)
        assert stored.lifecycle_state.name == "RUNNING"
        disks = stored.spec.vectors("DISK")
        assert {backends.of_disk(it).disk_type for it in disks} == {backend.disk_type}
        names = [it[backend.volume_item] for it in disks] if is_outside(backend) else []
        assert all(map(pair.exists, names))
        pair.domain(stored.spec.vector("OS")["UUID"]).write(1)
        await settle(zone(ALICE, "one.vm.action", "terminate-hard", vm))
        assert list(map(pair.writes, sources)) == [0, 1]
        for oid in (os, copy):
            await settle(zone(ALICE, "one.image.delete", oid, False))
        assert not any(map(pair.exists, (*sources, *names)))
        assert not any(storage_zone.used(zone).values())


@pytest.mark.parametrize(("backend", "kind"), KINDS)
async def test_a_volume_lasts_until_it_is_deleted(pair: Pair, backend: Backend, kind: str) -> None:
    host, image = pair.hosts[0], image_for(pair, kind)
    vm = Guest(backend, image, kind)
    await do(host, vm.create(), vm.start())
    await pair.let_guest_write(vm, vm.disk, 1)
    await refused(host, vm.order("delete"), "is running")
    await do(host, vm.order("release"), vm.order("release"), vm.create())
    assert (pair.writes(vm.disk), pair.is_thin(vm.disk)) == (1, kind == "thin")
    await do(host, vm.order("delete"), vm.order("delete"))
    assert not pair.exists(vm.directory)
    assert pair.exists(vm.disk) == (kind == "link")
    assert pair.writes(image) == (kind == "link")


@where(lambda it: it.shares_volumes)
async def test_a_former_host_can_change_nothing(pair: Pair, backend: Backend) -> None:
    (old, new), vm = pair.hosts, Guest(backend, pair.new_image(), "thin")
    await do(old, vm.create())
    late = [vm.start(), vm.create(), *map(vm.order, ("activate", "delete"))]
    late += [vm.change("resize-disk"), vm.change("revert-disk-snapshot", snapshot=0)]
    late += [vm.order("delete-disk", disk=vm.volume), vm.take_over()]
    late += [vm.order("cleanup")] if backend.shares_directories else []
    release = vm.order("release")
    vm.epoch = 2
    pair.fence_first()
    await do(new, vm.take_over())
    for order in late:
        await refused(old, order, "epoch 2")
    await do(new, vm.start())
    await do(old, release)
    await pair.let_guest_write(vm, vm.disk, 1)


@where(lambda it: it.shares_directories)
async def test_a_running_guest_locks_its_files(pair: Pair, backend: Backend) -> None:
    (old, new), image = pair.hosts, pair.new_image()
    vm = Guest(backend, image, "thin")
    await do(old, vm.create(), vm.start())
    for host, listed in ((old, True), (new, False)):
        reports = host.reports(hypervisor="qemu", datastores=DATASTORES, interval_seconds=60)
        async with aclosing(reports):
            report, name = await anext(reports), vm.directory.removeprefix(f"{DATASTORES}/")
        assert name not in report["directories"], "it could be listed as an orphan"
        assert (name in report["shared"]) == listed
    vm.epoch = 2
    await refused(new, vm.order("delete"), "in use by a guest")
    # Under another name, because libvirt's records count a failed start as a second run.
    twin = Guest(backend, vm.disk, "link")
    await do(new, twin.create())
    await refused(new, twin.start(), "lock")
    await refused(new, Subject().order("remove", path=image), "in use by a guest")
    await pair.let_guest_write(vm, vm.disk, 1)


@where(lambda it: is_outside(it) and it.shares_volumes)
async def test_an_open_volume_gets_no_second_writer(pair: Pair, backend: Backend) -> None:
    (old, new), vm = pair.hosts, Guest(backend, pair.new_image(), "thin")
    await do(old, vm.create(), vm.start())
    await pair.let_guest_write(vm, vm.disk, 1)
    vm.epoch = 2
    await do(new, vm.order("prepare", disks=[]))
    aliases = [Guest(backend, vm.disk, "link").create()] if has_links(backend) else []
    for order in (vm.start(), vm.order("delete"), *aliases):
        await refused(new, order | {"timeout_seconds": 0}, "in use by a guest")
    await do(new, vm.order("delete", with_volumes=False))
    assert pair.writes(vm.disk) == 1
    if backend.blocklist:  # It can evict the guest of a fenced host.
        await do(new, vm.take_over() | {"timeout_seconds": 20})


@where(is_outside)
async def test_the_volume_of_another_vm_stays(pair: Pair, backend: Backend) -> None:
    host, image = pair.hosts[0], pair.new_image()
    former, vm, third = (Guest(backend, image, "thin") for _ in range(3))
    await do(host, former.create(), former.start())
    await pair.let_guest_write(former, former.disk, 1)
    vm.volume = former.volume  # A restored zone has given out the ID again.
    await do(host, former.order("release"), vm.order("delete"))
    assert pair.writes(former.disk) == 1
    await do(host, vm.create())
    await refused(host, former.start(), "belongs to another VM")
    query = {**backend.measure(vm.datastore), "vms": [former.oid]}
    (aside,) = (await host.ask(query))["orphans"]
    assert (pair.writes(former.disk), pair.writes(f"{dirname(former.disk)}/{aside}")) == (0, 1)
    third.volume["volume"] = third.locate(pair.new_volume())
    await refused(host, third.create(), "this zone did not create it")


@where(lambda it: is_outside(it) and has_links(it) and it.can_snapshot)
async def test_a_volume_of_another_owner_is_not_reverted(pair: Pair, backend: Backend) -> None:
    host, owner = pair.hosts[0], Guest(backend, pair.new_image(), "thin")
    await do(host, owner.create(), owner.change("create-disk-snapshot", snapshot=0), owner.start())
    await pair.let_guest_write(owner, owner.disk, 1)
    await do(host, owner.order("release"))
    alias = Guest(backend, owner.disk, "link")  # A persistent image has that volume as its SOURCE.
    image = {"image": owner.locate(owner.disk), "format": owner.volume["format"], "snapshots": [0]}
    for order in (
        *(alias.change(f"{verb}-disk-snapshot", snapshot=0) for verb in ("revert", "delete")),
        *(Subject().order(it, **image) for it in ("revert-image", "delete-image-snapshots")),
    ):
        await refused(host, order, f"belongs to {owner.name}")
    assert (await send(host, owner.change("settle-disk")))["details"]["snapshots"] == [0]
    assert pair.writes(owner.disk) == 1


@where(lambda it: is_outside(it) and it.thin_formats and it.can_change_persistence)
async def test_a_clone_has_the_changes_of_a_persistent_use(pair: Pair, backend: Backend) -> None:
    host, image = pair.hosts[0], pair.new_image()
    before, user, after = (Guest(backend, image, kind) for kind in ("thin", "link", "thin"))
    await do(host, before.create(), user.create(), user.start())
    await pair.let_guest_write(user, image, 1)
    await do(host, user.order("release"), after.create())
    assert (pair.writes(before.disk), pair.writes(after.disk)) == (0, 1)


@where(lambda it: it.shares_directories)
async def test_a_missing_mount_is_an_error(pair: Pair, backend: Backend) -> None:
    host, bare = pair.hosts[0], f"{DATASTORES}/51"
    vm = Guest(backend, f"{bare}/image", "link")
    await refused(host, vm.create(), f"has mounted {bare}")
    for known in ([vm.oid], []):
        result = await host.ask({"query": "measure", "directory": SHARED, "vms": known})
        assert (str(vm.oid) in result["orphans"]) == (not known)
    vm.directory = f"{bare}/{vm.oid}"
    for order in (vm.create(), vm.start(), vm.order("delete")):
        await refused(host, order, "is not mounted")
    result = await host.ask({"query": "measure", "directory": bare, "vms": []})
    assert "is not mounted" in result["message"]
    assert not pair.exists(bare)


@where(lambda _backend: True)
async def test_a_checkpoint_is_restored_once(pair: Pair, backend: Backend) -> None:
    host, vm = pair.hosts[0], Guest(backend, pair.new_image())
    await do(host, vm.create(), vm.start())
    await pair.let_guest_write(vm, vm.disk, 1)
    for verb, saved in (("save", True), ("restore", False)):
        for each in (verb, verb, "inspect"):
            result = await send(host, vm.order("checkpoint", verb=each))
            assert result == {"outcome": "done", "running": not saved, "details": {"saved": saved}}
    assert "warning" not in await send(host, vm.order("shutdown", 30)), "the guest must respond"
    assert pair.writes(vm.disk) == 1, "it did not boot again"
    await refused(host, vm.order("checkpoint", verb="restore"), "is missing")
    await refused(host, vm.order("checkpoint", verb="save"), "stopped before")


@pytest.mark.parametrize(("backend", "kind"), [it for it in KINDS if it.values[0].can_snapshot])
async def test_snapshots_keep_content_and_size(pair: Pair, backend: Backend, kind: str) -> None:
    host, image = pair.hosts[0], image_for(pair, kind)
    vm = Guest(backend, image, kind)

    async def change(verb: str, number: int) -> None:
        await do(host, vm.change(f"{verb}-disk-snapshot", snapshot=number))

    async def grow(size_mb: int) -> None:
        vm.volume["size_mb"] = size_mb
        await do(host, vm.change("resize-disk"))

    async def inspect() -> tuple[int, int, list[int]]:
        found = await send(host, vm.change("settle-disk"))
        return pair.writes(vm.disk), found["size_mb"], found["details"]["snapshots"]

    async def export(**arguments: int) -> int:
        copy = vm.locate_image(f"{image}-{Subject().name}") | {"owner": "image"}
        await do(host, vm.change("export-disk", image=copy, **arguments))
        assert not pair.is_thin(copy["path"])
        return pair.writes(copy["path"])

    await do(host, vm.create())
    await grow(8)
    await change("create", 0)
    await change("create", 1)  # A restored zone does not know this one, and uses its ID again.
    await do(host, vm.start())
    await pair.let_guest_write(vm, vm.disk, 1)
    size_mb = 12 if backend.can_resize_live else 8
    await grow(size_mb)
    await grow(size_mb - 2)
    await change("create", 1)
    assert (await export(), await export(snapshot=0)) == (1, 0)
    await refused(host, vm.change("revert-disk-snapshot", snapshot=0), "is running")
    await do(host, vm.order("release"))
    await change("revert", 0)
    assert await inspect() == (0, 8, [0, 1])
    for _ in range(2):
        await change("delete", 0)
    await change("revert", 1)
    assert await inspect() == (1, size_mb, [1])
    assert pair.is_thin(vm.disk) == (kind == "thin")


@where(lambda it: "qcow2" in it.thin_formats and it.system_snapshot_formats)
async def test_a_system_snapshot_outlasts_its_domain(pair: Pair, backend: Backend) -> None:
    host, vm = pair.hosts[0], Guest(backend, pair.new_image(), "thin")

    def order(verb: str) -> Order:
        return vm.order(f"{verb}-snapshot", name="snap-0", memory="32", disks=[vm.volume])

    await do(host, vm.create(), vm.start())
    await pair.let_guest_write(vm, vm.disk, 1)
    await do(host, order("create"), order("create"), vm.order("release"), vm.start())
    await pair.let_guest_write(vm, vm.disk, 2)
    await do(host, order("revert"), vm.order("release"))
    assert pair.writes(vm.disk) == 1
    await do(host, vm.change("create-disk-snapshot", snapshot=0))
    await do(host, order("delete"))
    assert (await send(host, order("settle")))["details"] == {"exists": False}
    await do(host, vm.change("revert-disk-snapshot", snapshot=0))
    assert (await send(host, order("settle")))["details"] == {"exists": False}
    assert (pair.writes(vm.disk), pair.is_thin(vm.disk)) == (1, True)


@where(lambda it: it.shares_directories)
@pytest.mark.parametrize("pair", ["real"], indirect=True)
async def test_the_former_name_of_a_disk_is_no_snapshot(
    pair: Pair, backend: Backend, lab: Lab
) -> None:
    host, vm = pair.hosts[0], Guest(backend, pair.new_image())
    await do(host, vm.create())
    link = 'cd "$0" && mkdir disk.0.snap && ln -s ../disk.0 disk.0.snap/1'
    lab.hosts[0].run("sh", "-c", link, vm.directory)
    await refused(host, vm.change("create-disk-snapshot", snapshot=1), "a link to the disk")
    await do(host, vm.change("delete-disk-snapshot", snapshot=1))
    assert lab.hosts[0].run("readlink", f"{vm.disk}.snap/1").strip() == "../disk.0"


@pytest.mark.parametrize("action", ["delete", "delete-disk"])
@where(lambda it: it.can_snapshot)
async def test_an_unknown_snapshot_is_kept(pair: Pair, backend: Backend, action: str) -> None:
    host, vm = pair.hosts[0], Guest(backend, pair.new_image(), "thin")
    await do(host, vm.create(), *(vm.change("create-disk-snapshot", snapshot=n) for n in (0, 1)))
    order = vm.change(action, expected={"disks": {"disk.0": 1}, "files": []})
    result = await send(host, order)
    assert result["outcome"] == "done"
    assert not pair.exists(vm.disk)
    place, name = result["warning"].removeprefix("Kept what the zone does not know in ").split(": ")
    if is_outside(backend):
        query = {**backend.measure(vm.datastore), "directory": dirname(vm.disk), "vms": [vm.oid]}
        own = (it for it in (await host.ask(query))["orphans"] if order["id"] in it)
        assert [pair.exists(f"{dirname(vm.disk)}/{orphan}") for orphan in own] == [True]
    else:
        assert pair.exists(f"{place}/{name}")
        assert not pair.exists(f"{place}/{name.removesuffix('1')}0")


@pytest.mark.parametrize("action", ["delete", "vacate"])
@where(lambda it: not is_outside(it))
async def test_an_unknown_disk_is_kept(pair: Pair, backend: Backend, action: str) -> None:
    host, vm = pair.hosts[0], Guest(backend, pair.new_image())
    await do(host, vm.create(), vm.order("create-disk", disk=vm.volume | {"name": "disk.1"}))
    expected = {"disks": {"disk.0": 0}, "files": []}
    order = vm.order(action, expected=expected)
    aside = f"{vm.directory}.aside-{order['id']}"
    assert (await send(host, order))["warning"].endswith(f"{aside}: disk.1")
    assert not any(map(pair.exists, (vm.disk, f"{aside}/disk.0")))
    await do(host, vm.create())  # The VM can come back, and leave again.
    assert "warning" not in await send(host, vm.order(action, expected=expected))
    assert pair.exists(f"{aside}/disk.1")


@where(lambda it: it.shares_directories)
async def test_an_unknown_system_snapshot_keeps_its_disks(pair: Pair, backend: Backend) -> None:
    host, vm = pair.hosts[0], Guest(backend, pair.new_image(), "thin")
    await do(host, vm.create(), vm.start())
    await do(host, vm.order("create-snapshot", name="snap-0", memory="32", disks=[vm.volume]))
    await do(host, vm.order("release"))
    await do(host, order := vm.order("delete", expected={"disks": {"disk.0": 0}, "files": []}))
    assert pair.exists(f"{vm.directory}.aside-{order['id']}/disk.0")


@where(lambda it: not is_outside(it))
async def test_a_disk_whose_id_is_used_again_is_reported(pair: Pair, backend: Backend) -> None:
    host, vm = pair.hosts[0], Guest(backend, pair.new_image())
    await do(host, vm.create())
    result = await send(host, vm.change("create-disk"))
    assert pair.exists(result["warning"].removeprefix(f"Kept an unknown {vm.disk} as "))


def _arrival(vm: Guest, migration: str, source: str, **files: Any) -> Order:
    files = {"copies": [], "blanks": [], "is_patient": False} | files
    return vm.order("receive", migration=migration, source={"host": "", "path": source}, **files)


def _move(vm: Guest, backend: Backend) -> str:
    """Give a guest a new placement, local or shared. Return its former directory."""
    former = vm.directory
    vm.backend, vm.epoch = backend, vm.epoch + 1
    vm.directory = f"{SHARED if backend.shares_directories else f'{DATASTORES}/0'}/{vm.oid}"
    return former


@pytest.mark.parametrize(
    ("backend", "kind"),
    [case(it, kind) for it in VARIANTS if it.shares_directories for kind in ("thin", "link")],
)
async def test_a_local_directory_takes_a_shared_disk(
    pair: Pair, backend: Backend, kind: str
) -> None:
    host, vm = pair.hosts[0], Guest(backend, image := pair.new_image(), kind)
    await do(host, vm.create())
    shared = _move(vm, backends.LOCAL)
    await do(host, _arrival(vm, "m", shared, blanks=[vm.volume]), vm.start())
    written = image if kind == "link" else f"{vm.directory}/disk.0"
    await pair.let_guest_write(vm, written, 1)
    assert (pair.is_thin(written), pair.writes(image)) == (kind == "thin", kind == "link")
    await do(host, vm.order("cleanup"))
    assert (pair.exists(vm.directory), pair.exists(image)) == (False, True)


@where(lambda backend: backend is backends.LOCAL)
async def test_the_copy_of_a_forgotten_move_is_set_aside(pair: Pair, backend: Backend) -> None:
    host, vm = pair.hosts[0], Guest(backend, pair.new_image())
    await do(host, vm.create())
    first = vm.directory
    vm.directory, vm.epoch = f"{first}.target", 2
    await do(host, _arrival(vm, "forgotten", first, copies=["disk.0"]))
    await do(host, order := _arrival(vm, "new", first))
    assert not pair.exists(f"{vm.directory}/disk.0"), "the outdated copy is not used"
    assert pair.exists(f"{vm.directory}.aside-{order['id']}/disk.0")


@where(lambda backend: backend.shares_directories)
async def test_a_dead_target_does_not_block_the_next_move(pair: Pair, backend: Backend) -> None:
    (host, dead), vm = pair.hosts, Guest(backend, pair.new_image())
    await do(host, vm.create())
    first = vm.directory
    vm.directory, vm.epoch = f"{SHARED}/{vm.oid}.target", 2
    await do(dead, _arrival(vm, "old", first, copies=["disk.0"]))
    late = [vm.order("discard", migration="old"), vm.order("vacate")]

    vm.epoch = 3
    await refused(host, _arrival(vm, "new", vm.directory), "already has files")
    await do(host, _arrival(vm, "new", first))
    assert not pair.exists(disk := f"{vm.directory}/disk.0"), "the outdated copy is not used"
    await do(host, _arrival(vm, "new", first, copies=["disk.0"]))
    await do(dead, *late)
    assert pair.exists(disk)

    await do(host, vm.order("adopt", former_directory=first, port=0))
    vm.epoch = 4
    await refused(host, _arrival(vm, "next", first), "already has files")
