"""The first page's sums and warnings, and what Flush foresees."""

import asyncio
from pathlib import Path

import pytest

import oned
from oned.console import capacity, messages, tasks
from oned.console.capacity import Space
from oned.console.forms import flushes
from oned.model.calls import wording
from oned.model.calls.failures import dated
from oned.model.vm_states import State
from oned.resources.catalogue import all_methods
from oned.resources.datastores.model import Datastore, Type
from oned.resources.hosts.model import ERROR, MONITORED, Host
from oned.resources.images import model as images
from oned.template import Template
from tests.oned.console.browser import describe

GB = 1024


def change(database, model, oid, **fields):
    """Store what only a host's report would."""
    found = model.load(database, oid)
    for name, value in fields.items():
        setattr(found, name, found.share | value if name == "share" else value)
    sql = f"UPDATE {model.KIND.table} SET body = ? WHERE oid = ?"
    database.connection.execute(sql, (found.body(), oid))


@pytest.fixture
def add_host(database, one):
    async def add(name, free_mb=80 * GB, driver="dummy", **fields):
        oid = await one("host.allocate", name, driver, driver, -1)
        share = {"MAX_CPU": 800, "MAX_MEM": 16 << 20, "MAX_DISK": 100 * GB, "FREE_DISK": free_mb}
        change(database, Host, oid, **{"state": MONITORED, "share": share} | fields)
        return oid

    return add


@pytest.mark.parametrize(
    ("spaces", "expected"),
    [
        ([], (0, 0)),
        ([Space(100, 80, "a"), Space(100, 80, "b")], (200, 160)),
        ([Space(100, 80, "a"), Space(100, 70, "a"), Space(50, 50, "a")], (150, 120)),
        ([Space(1000, 500), Space(1000, 495)], (1000, 500)),  # two directories of one export
        ([Space(1000, 500), Space(1000, 100)], (2000, 600)),
        ([Space(1000, 510, "a"), Space(1000, 490, "b"), Space(1000, 500)], (1000, 500)),
        ([Space(100, 100, system=1), Space(100, 100, system=2)], (200, 200)),
    ],
)
def test_storage_is_counted_once(spaces, expected):
    assert capacity.total(spaces)[:2] == expected


def test_ceph_pools_share_their_free_space_and_volume_groups_do_not():
    def space(oid, driver, used_mb, text="", kind=Type.IMAGE_DS):
        sizes = {"total_mb": 600 + used_mb, "free_mb": 600, "template": Template.parse(text)}
        store = Datastore(oid=oid, name="it", tm_mad=driver, type=kind, **sizes)
        return capacity.of_datastore(store)

    pools = [
        space(100, "ceph", 300, "CEPH_HOST=a POOL_NAME=one"),
        space(101, "ceph", 300, "CEPH_HOST=a POOL_NAME=one", Type.SYSTEM_DS),
        space(102, "ceph", 100, "CEPH_HOST=a POOL_NAME=two"),
    ]
    assert capacity.total(pools)[:2] == (1000, 600)
    assert capacity.total([space(100, "lvm", 0), space(101, "lvm", 0)])[:2] == (1200, 1200)
    assert capacity.total([space(100, "shared", 0), space(101, "shared", 0)])[:2] == (600, 600)
    assert space(100, "-", 0, kind=Type.BACKUP_DS) is None


async def test_an_empty_zone_says_what_it_lacks(admin, one):
    await one("vn.allocate", "NAME=net VN_MAD=bridge", -1)
    shown = (await admin.view(view="overview"))["data"]
    assert [name for name, is_there in shown["has"].items() if is_there] == ["networks"]
    assert (shown["attention"], shown["cpu"]["total"], shown["storage_mb"]["total"]) == ([], 0, 0)


async def test_capacity_and_troubles_are_those_that_the_user_may_see(admin, alice, one, add_host):
    first = await add_host("first")
    await add_host("full", free_mb=GB)
    await add_host("lost", state=ERROR, template=Template.parse('ERROR="No route to it"'))
    await one("vm.deploy", await one("vm.allocate", "CPU=15 MEMORY=1024", True), first, False)
    waiting, _new = [await one("vm.allocate", f"NAME={it} CPU=1 MEMORY=1", False) for it in "ab"]
    reason = dated("Cannot dispatch VM: Not enough MEMORY on hosts: 0,1", 0)
    await one("vm.update", waiting, f'SCHED_MESSAGE="{reason}"', 1)

    shown = (await admin.view(view="overview"))["data"]
    assert shown["cpu"] == {"total": 1600, "booked": 1500, "used": None}
    assert shown["memory_kb"] == {"total": 32 << 20, "booked": 1 << 20, "used": None}
    assert shown["storage_mb"] == {"total": 200 * GB, "used": 119 * GB}
    assert [(it["name"], it["text"], it["detail"]) for it in shown["attention"]] == [
        ("lost", "is out of service", "No route to it"),
        ("full", "is short of space", "1 GB of 100 GB are free."),
        ("The hosts", "have 94% of their CPU booked", "New VMs may find no room."),
        ("a", "cannot be placed", "Not enough memory"),
    ]
    hers = (await alice.view(view="overview"))["data"]
    assert (hers["attention"], hers["cpu"]["total"], sum(hers["vms"].values())) == ([], 0, 0)
    assert "You may not" in (await alice.view(view="health"))["error"]


async def test_many_troubles_of_one_kind_are_counted(admin, add_host):
    for number in range(7):
        await add_host(f"h{number}", state=ERROR)
    found = (await admin.view(view="overview"))["data"]["attention"]
    assert [it["name"] for it in found] == ["h0", "h1", "h2", "h3", "h4", "2 more"]


async def test_a_preview_stops_when_its_page_gives_up(admin, one, add_host, monkeypatch):
    begun = asyncio.Event()
    stopped = asyncio.Event()

    async def endless_pause():
        begun.set()
        try:
            await asyncio.Event().wait()
        finally:
            stopped.set()

    home = await add_host("home")
    await one("vm.deploy", await one("vm.allocate", "CPU=1 MEMORY=1", True), home)
    monkeypatch.setattr(flushes, "pause", endless_pause)
    request = asyncio.create_task(describe(admin, "host-flush", home))
    await begun.wait()
    request.cancel()
    assert await asyncio.wait_for(stopped.wait(), 10)


@pytest.mark.parametrize(("limit", "value"), [("EXAMINED_MAX", 2), ("_REJECTIONS_MAX", 1)])
async def test_flush_says_if_it_has_not_checked_all(
    admin, one, add_host, monkeypatch, *, limit, value
):
    monkeypatch.setattr(flushes, limit, value)
    home = await add_host("home")
    await add_host("other")
    for _ in range(3):
        await one("vm.deploy", await one("vm.allocate", "CPU=999 MEMORY=1", True), home)
    notes = (await describe(admin, "host-flush", home))["notes"]
    assert notes[2:] == ["Only the first 2 of its 3 VMs were checked."]


async def test_flush_names_the_vms_that_cannot_move(admin, one, add_host):
    home = await add_host("home")
    for name in ("web", "db"):
        await one("vm.deploy", await one("vm.allocate", f"NAME={name} CPU=1 MEMORY=1", True), home)
    alone = "cannot move. No other host with the hypervisor dummy is enabled."
    assert (await describe(admin, "host-flush", home))["notes"] == [f"web {alone}", f"db {alone}"]


@pytest.mark.parametrize(
    ("stored", "shown"),
    [
        (
            dated("BOOT: no /srv/MEMORY_x on NUMA: 1", 0),
            "Booting the guest: no /srv/MEMORY_x on NUMA: 1",
        ),
        (f"{dated('a', 0)} | {dated('DISK-RESIZE: b', 9)}", "a | Resize disk: b"),
        ("SCHED_ACTION: scheduled action 3 (resume) is late", "The scheduled “Start” is late"),
        ("Not enough CPU on hosts: 0; Not enough MEMORY on hosts: 1,2,...", None),
        (
            "poweroff by ann; order shutdown for kvm-1",
            "Power off by ann; started shutting down the guest on kvm-1",
        ),
        ("Migrate it without --live, or wait", "Migrate it with a pause, or wait"),
        ("x by POWEROFF; new state is POWEROFF", "x by POWEROFF; new state is “Powered off”"),
    ],
)
def test_a_stored_message_keeps_what_it_quotes(stored, shown):
    assert messages.plain(stored) == (shown or "Not enough CPU; Not enough memory")


def test_the_time_of_a_message_is_that_of_its_newest_part():
    assert messages.time_of(f"{dated('a', 1_800_000_000)} | {dated('b', 86400)}") == 1_800_000_000
    assert messages.time_of("Mon Feb 31 00:00:00 2027: x") == 0


def test_a_very_long_message_is_cut():
    start = "x" * messages.LENGTH_MAX
    message = f"{start} | {dated('b', 86400)}"
    assert (messages.plain(message), messages.time_of(message)) == (f"{start}…", 0)


def test_each_replaced_phrase_is_still_written():
    source = "".join(it.read_text() for it in Path(oned.__file__).parent.glob("resources/**/*.py"))
    source += "Not enough MEMORY"  # It is put together.
    assert [it for it in messages.PHRASES if it not in source] == []


def test_every_state_and_every_write_has_everyday_words():
    everyday = """activate backup cancel check clone delete deploy lock migrate optimize promote
        purge recover rename repair resize restore retry unlock"""
    registry = all_methods()
    for method in (registry.get(it) for it in registry.names() if it.startswith("one.")):
        verb = method.name.rpartition(".")[2]
        if method.writes and verb not in everyday.split():
            assert tasks.of_call(method.name, {}).lower() != verb.replace("_", " "), method.name
    assert [it.name for it in State if "_" in wording.state(it.name)] == []
    assert wording.state("PROLOG_MIGRATE_POWEROFF_FAILURE") == "Migrating failed"


async def test_an_offline_host_needs_attention_if_it_has_vms(admin, one, add_host):
    used, empty = await add_host("used"), await add_host("empty")
    for _ in range(2):
        await one("vm.deploy", await one("vm.allocate", "CPU=1 MEMORY=64", True), used, False)
    for host in (used, empty):
        await one("host.status", host, 2)
    (item,) = (await admin.view(view="overview"))["data"]["attention"]
    assert (item["name"], item["text"]) == ("used", "is offline, but has 2 VMs")


async def test_a_tenant_sees_and_counts_only_their_own_full_networks(admin, alice, one):
    for oid in range(7):
        ranges = f"AR=[TYPE=IP4, IP=10.{oid}.0.1, SIZE=1]"
        await one("vn.allocate", f"NAME=n{oid} VN_MAD=bridge EXPLICIT_ACCESS=YES {ranges}", -1)
        await one("vn.hold", oid, f"LEASES=[IP=10.{oid}.0.1]")
    await one("vn.chown", 6, 2, -1)
    assert (await admin.view(view="overview"))["data"]["attention"][-1]["name"] == "2 more"
    (hers,) = (await alice.view(view="overview"))["data"]["attention"]
    assert (hers["problem"], hers["name"], hers["path"]) == ("network_full", "n6", "networks/6")


async def test_a_full_datastore_needs_attention(admin, database):
    change(database, Datastore, 1, total_mb=100 * GB, used_mb=99 * GB, free_mb=GB)
    (item,) = (await admin.view(view="overview"))["data"]["attention"]
    assert (item["problem"], item["detail"]) == ("datastore_full", "1 GB of 100 GB are free.")


async def test_an_image_in_error_needs_attention(admin, one, database):
    store = await one("datastore.allocate", "NAME=simulated DS_MAD=dummy TM_MAD=dummy", -1)
    image = await one("image.allocate", "NAME=disk TYPE=DATABLOCK SIZE=1", store, True)
    change(database, images.Image, image, state=images.State.ERROR)
    (item,) = (await admin.view(view="overview"))["data"]["attention"]
    assert (item["problem"], item["name"]) == ("image_error", "disk")


async def test_disabling_a_user_warns_of_their_schedules(admin, alice):
    assert "that they have scheduled" in (await describe(admin, "user-disable", 2))["warning"]


async def test_overlapping_ranges_count_each_address_once(admin, one):
    ranges = "AR=[TYPE=IP4, IP=10.0.0.1, SIZE=2] AR=[TYPE=IP4, IP=10.0.0.2, SIZE=2]"
    await one("vn.allocate", f"NAME=lan VN_MAD=bridge {ranges}", -1)
    for last in (1, 2, 3):
        await one("vn.hold", 0, f"LEASES=[IP=10.0.0.{last}]")
    (item,) = (await admin.view(view="overview"))["data"]["attention"]
    network = (await admin.view(view="network", id=0))["data"]
    assert (item["problem"], network["used"], network["size"]) == ("network_full", 3, 3)
